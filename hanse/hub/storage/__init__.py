"""Lists, fetches and deletes what trainings have stored on a hub: models, journals and histories."""

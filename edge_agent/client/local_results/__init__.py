"""What a client stores for its own edge: results for the owner, and models for the model server."""

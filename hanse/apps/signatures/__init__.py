"""Signs apps and reviews with a person's key. `federation.apps.signatures` has the format."""

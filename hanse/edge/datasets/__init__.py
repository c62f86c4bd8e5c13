"""Offers an owner's data: uploads files, and proposes a dataset with its rule."""

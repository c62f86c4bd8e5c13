"""Classifies the images in folders, one folder for each class."""

"""Segments scans with a small 3D U-Net."""

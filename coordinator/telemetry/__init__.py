"""What only the hub needs of logs and traces: the lines that apps print, and the ids of traces."""

"""The workload that people have: a ResNet-18 of 45 MB, trained with torch at two sites behind 100 Mbit/s.

`comparison` is the part. `systems` starts Hanse, stock Flower and NVFLARE, `lines` connects their sites, and
`apps` has what they run.
"""

"""Generates YAML documents."""

from hypothesis import strategies as st

ODD = [
    "!!binary",
    "!!str",
    "!!int",
    "!!float",
    "!!bool",
    "!!null",
    "!!set",
    "!!omap",
    "!!timestamp",
    "!x",
    "!",
    "!!map",
]
SCALARS = st.sampled_from(
    ["1", "~", "yes", "0x1f", "1_0", "2001-01-01", "''", "<<", "=", "*a", "&a b", "1e3", "|", "%"]
)
NODES = st.recursive(
    st.builds(lambda tag, text: f"{tag} {text}", st.sampled_from(["", "", "&a", *ODD]), SCALARS),
    lambda inner: st.builds(
        lambda tag, items, keys: (
            f"{tag} {{{', '.join(f'{k}: {v}' for k, v in zip(keys, items, strict=False))}}}"
            if keys
            else f"{tag} [{', '.join(items)}]"
        ),
        st.sampled_from(["", "&a", *ODD]),
        st.lists(inner, max_size=4),
        st.lists(SCALARS | inner, max_size=4),
    ),
    max_leaves=12,
)

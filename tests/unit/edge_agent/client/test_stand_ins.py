"""A function that a script keeps from its observed load behaves like the original afterwards."""

import inspect
import os
import pathlib
import pickle
import pkgutil
import random
import weakref

import pytest

from edge_agent.client import load_watch, unseeded_draws

FUNCTIONS = [
    "glob:glob",
    "os:access",
    "os:stat",
    "os.path:getsize",
    "pathlib:Path.stat",
    "os.path:exists",
    "os.path:isfile",
    "os.path:isdir",
    "pathlib:Path.exists",
    "pathlib:Path.is_file",
    "pathlib:Path.is_dir",
    "random:seed",
    "numpy.random:seed",
    "numpy.random:default_rng",
]


def import_while_loading(directory: pathlib.Path, name: str):
    with (
        load_watch.LoadWatch(directory).observing(),
        unseeded_draws.UnseededDraws().observing(lambda *_: True),
    ):
        return pkgutil.resolve_name(name)


@pytest.mark.parametrize("name", FUNCTIONS)
def test_a_kept_function_is_pickled_as_the_original(tmp_path, name):
    original = pkgutil.resolve_name(name)
    assert pickle.loads(pickle.dumps(import_while_loading(tmp_path, name))) is original


@pytest.mark.parametrize("name", FUNCTIONS)
def test_a_class_attribute_becomes_a_method_only_if_the_original_does(tmp_path, name):
    class Loader:
        imported = import_while_loading(tmp_path, name)
        original = pkgutil.resolve_name(name)

    loader = Loader()
    is_bound = getattr(loader.original, "__self__", None) is loader
    assert (getattr(loader.imported, "__self__", None) is loader) == is_bound


@pytest.mark.parametrize("name", FUNCTIONS)
def test_a_registry_finds_a_kept_function_and_the_original_under_one_key(tmp_path, name):
    """Numba registers its own `seed` like this at its first compilation, which may be during the load."""
    imported, original = import_while_loading(tmp_path, name), pkgutil.resolve_name(name)
    assert weakref.ref(original) in {weakref.ref(imported)}
    assert weakref.ref(imported) in {weakref.ref(original)}
    assert imported != import_while_loading(tmp_path, FUNCTIONS[FUNCTIONS.index(name) - 1])


@pytest.mark.parametrize("name", FUNCTIONS)
def test_inspect_describes_a_kept_function_like_the_original(tmp_path, name):
    imported, original = import_while_loading(tmp_path, name), pkgutil.resolve_name(name)
    for describe in (repr, inspect.isfunction, inspect.ismethod, inspect.isbuiltin):
        assert describe(imported) == describe(original)
    if inspect.isfunction(original):
        assert inspect.getfile(imported) == inspect.getfile(original)


def test_a_kept_function_has_the_attributes_of_the_original(tmp_path):
    assert import_while_loading(tmp_path, "random:seed").__self__ is random.seed.__self__


def test_a_kept_method_of_a_path_is_called_and_pickled(tmp_path):
    with load_watch.LoadWatch(tmp_path).observing():
        exists = tmp_path.exists
    assert exists() and pickle.loads(pickle.dumps(exists))()


def test_a_function_that_the_script_has_replaced_stays_replaced(tmp_path):
    original = os.path.exists
    try:
        with load_watch.LoadWatch(tmp_path).observing():
            os.path.exists = os.path.ismount
        assert os.path.exists is os.path.ismount
    finally:
        os.path.exists = original

"""Makes a process use an app's environment: the directory with its packages, declared files and models.

    python/lib/python3.11/site-packages/    the unpacked wheels
    files/                                  the declared files, by their paths in the app
    huggingface/                            the models, as Hugging Face's libraries cache them
    parts/, replaced/                       what it shares with other environments; see `shared_parts`

Whoever starts a client, an aggregator or a model server names the directory in `VARIABLE`. That process calls
`activate` first, and `link_files` after it has unpacked the app. Neither writes into the environment, so it
can be mounted read-only. `installing` builds it.
"""

from __future__ import annotations

import glob
import importlib
import os
import pathlib
import site
import sys

from federation.apps import errors, hidden_mlflow, layout
from federation.system import interpreter, parser_lock

VARIABLE = layout.ENVIRONMENT_VARIABLE
OFFLINE_VARIABLE = "HF_HUB_OFFLINE"
PREFIX, FILES, MODELS = "python", "files", "huggingface"


def site_packages(python: str) -> pathlib.PurePosixPath:
    """Return the directory of the packages within PREFIX. Wheels find their libraries relative to it."""
    return pathlib.PurePosixPath("lib", f"python{python}", "site-packages")


def packages_in(directory: pathlib.Path) -> pathlib.Path:
    """Return where an environment has the packages for this Python."""
    return directory / PREFIX / site_packages("{}.{}".format(*sys.version_info[:2]))


def current() -> pathlib.Path | None:
    """Return the environment that VARIABLE names; None if the app has none."""
    named = os.environ.get(VARIABLE)
    return pathlib.Path(named) if named else None


def activate() -> None:
    """Put the packages of the current environment before the installed ones, and offer its models.

    This runs code of the packages (their `.pth` files), so only a process that runs the app may call it.
    Call it before the process starts a thread or reads its input: if the process has already imported a
    package that the environment replaces, such as numpy, it starts again with the same arguments and id.

    Raises: UnfitLock if the directory is missing, or was built for another Python.
    """
    interpreter.fork_by_default()
    parser_lock.install()
    directory = current()
    if directory is None:
        return
    python = "{}.{}".format(*sys.version_info[:2])
    packages = packages_in(directory)
    if not packages.is_dir():
        raise errors.UnfitLock(
            f"the app's environment {directory} is missing, or was not built for Python {python}"
        )
    if (directory / MODELS).is_dir() and not _is_online():
        os.environ.update(HF_HUB_CACHE=str(directory / MODELS), HF_HUB_OFFLINE="1")
        os.environ.pop("TRANSFORMERS_CACHE", None)  # it would take precedence
    if str(packages) not in os.environ.get("PYTHONPATH", "").split(os.pathsep):
        for name, first in (("PYTHONPATH", packages), ("PATH", directory / PREFIX / "bin")):
            os.environ[name] = os.pathsep.join(filter(None, (str(first), os.environ.get(name))))
        # A fork server that had the packages on its path has imported the right ones.
        if str(packages) not in sys.path and interpreter.has_imported_any(packages):
            sys.stdout.flush()
            sys.stderr.flush()
            os.execv(sys.executable, [sys.executable, *sys.orig_argv[1:]])  # noqa: S606
    if str(packages) not in sys.path:
        sys.path.insert(0, str(packages))
    importlib.invalidate_caches()
    site.addsitedir(str(packages))


def activate_or_exit() -> None:
    """`activate`, for the first lines of a program: a failure ends the process with one sentence.

    Because the process exists only to run the app, this also hides Hanse's own MLflow from it.
    """
    try:
        activate()
    except errors.UnfitLock as error:
        sys.exit(str(error))
    hidden_mlflow.hide()


def _is_online() -> bool:
    """A simulation says so for an app that downloads a dataset. The environment cannot be its cache then."""
    return os.environ.get(OFFLINE_VARIABLE) == "0"


def _refuse_replaced_modules(app: pathlib.Path, packages: pathlib.Path) -> None:
    """The app comes first on the import path, but a directory without `__init__.py` yields to a package."""
    for top in app.iterdir():
        if (top / "__init__.py").exists() or not any((packages / top.name).glob("__init__.*")):
            continue
        for module in (path.relative_to(app) for path in top.rglob("*.py")):
            replacement = (packages / module).with_suffix("")
            if replacement.is_dir() or any(replacement.parent.glob(f"{glob.escape(module.stem)}.*")):
                raise errors.InvalidProject(
                    f"one of the app's packages would be imported in place of its {module}; add "
                    f"{top.name}/__init__.py to the app, or rename that directory"
                )


def _link_datasets(app: pathlib.Path, files: pathlib.Path) -> set[pathlib.Path]:
    """Link the directory of each declared dataset, and return these directories.

    `datasets` before 3.3 does not count a link as a file, but follows one to the dataset's directory.
    """
    from federation.apps import lock  # not before `activate`, which may replace what it imports

    locked, linked = lock.of_directory(app) if files.is_dir() else None, set()
    for name in (dataset.name for dataset in locked.datasets) if locked else ():
        link = app / name
        if link.is_symlink():  # of an earlier start
            link.unlink()
        if (files / name).is_dir() and not link.exists():
            link.parent.mkdir(exist_ok=True)
            link.symlink_to(files / name)
            linked.add(files / name)
    return linked


def link_files(app: pathlib.Path) -> None:
    """Give an unpacked app its declared files, as links into the current environment, and MLflow if it asks.

    Raises: InvalidProject if a package would be imported in place of a module of the app; OSError.
    """
    hidden_mlflow.set_app(app)
    directory = current()
    if directory is None:
        return
    for packages in (directory / PREFIX).glob(str(site_packages("*"))):
        _refuse_replaced_modules(app, packages)
    # `from_pretrained` looks for a directory of the model's name first.
    for snapshot in (directory / MODELS).glob("models--*/snapshots/*") if _is_online() else ():
        link = app.joinpath(*snapshot.parents[1].name.split("--")[1:])
        link.parent.mkdir(exist_ok=True)
        if not os.path.lexists(link):
            link.symlink_to(snapshot)
    linked_whole = _link_datasets(app, directory / FILES)
    for parent, directories, names in os.walk(directory / FILES):
        directories[:] = [name for name in directories if pathlib.Path(parent, name) not in linked_whole]
        for name in names:
            file = pathlib.Path(parent, name)
            link = app / file.relative_to(directory / FILES)
            link.parent.mkdir(parents=True, exist_ok=True)
            if link.is_symlink():  # of an earlier start, perhaps into another directory
                link.unlink()
            if not link.exists():  # a packed file is never replaced: it is what a reviewer has read
                link.symlink_to(file)

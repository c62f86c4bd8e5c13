"""Creates a small federation in a new directory, from the example, a template or the user's app."""

from __future__ import annotations

import contextlib
import dataclasses
import errno
import re
import shutil
import stat
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from federation.apps import bundle
from federation.apps import config as app_config
from federation.apps import errors as app_errors
from federation.apps import lock as locks
from hanse.apps.checks import dataset_reads, host_conflicts, public_data, script_checks
from hanse.apps.importer import proposal as proposals
from hanse.apps.packages import local_wheels
from hanse.apps.partitions import image_parts, recipes, schemes, table_parts
from hanse.common import row_copies
from hanse.common.installed import bundled
from hanse.common.session.errors import Refused
from hanse.common.session.reporter import Reporter
from hanse.projects.scaffolding import (
    base_models,
    example_images,
    ignore_files,
    private_template,
    study_template,
    templates,
    text_template,
)
from hanse.simulation.local import masks, scenario

STARTER = bundled.SIMULATIONS / "starter"

NAME = "starter"
"""The example's name. It is replaced by that of the new directory."""

EDGES = ("north", "south")
"""The edges for an own app that does not say how many clients it wants."""

_SHARED_DATA = "data"
"""The directory for the data that came with a project. All its edges read them."""
_SHARED_PATH = f"path: ../../{_SHARED_DATA}"

_NOT_COPIED = shutil.ignore_patterns(
    ".*", "__pycache__", "*.pyc", "venv", "env", "build", "dist", "hanse-runs"
)

_NO_ROOM = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)

_TRAINING = """\
# What to train, on which dataset, and how many edges must take part.
apiVersion: hanse.dev/v1alpha1
kind: FederatedTraining
metadata:
  name: "{name}"
  namespace: lab
spec:
  app:
    source:
      path: app
    runConfig:{run_config}
  dataset: samples
  clusters:
    minimum: 2
"""

_NO_OVERRIDES = " {}  # other values than those of [tool.flwr.app.config] in app/pyproject.toml"

_EDGE = """\
# What the owner of this edge's data declares: the dataset, and who may train on it.
apiVersion: hanse.dev/v1alpha1
kind: EdgeDataset
metadata:
  name: samples
  namespace: hanse
spec:
  name: samples
  volume:
    hostPath:
      path: data  # beside this file; `hanse handout` writes the files for real edges
  nodeConfig:  # the ClientApp's context.node_config
    data: $(MOUNT_PATH)
    partition-id: {number}
    num-partitions: {edges}
{further}---
apiVersion: hanse.dev/v1alpha1
kind: EdgePolicy
metadata:
  name: lab
  namespace: hanse
spec:
  rules:
    - name: lab-only
      effect: Allow
      trainings:
        - namespace: lab
          name: "*"
"""


@dataclasses.dataclass(frozen=True)
class Created:
    name: str
    template: templates.Template | None
    partition: table_parts.Partition | image_parts.Partition | None
    edges: Sequence[str] = ()
    """Those of an own app."""
    about_data: str = ""
    """How the edges of an own app get their data."""


def create(
    directory: Path,
    app: Path | None,
    template: templates.Template | None,
    table: Path | None,
    scheme: schemes.Scheme,
    *,
    reporter: Reporter,
    is_private: bool = False,
    has_masks: bool = False,
    question: study_template.Question | None = None,
    texts: text_template.Columns | None = None,
    base: str = "",
) -> Created:
    """Write the whole federation, or refuse and leave nothing. Raises: SimulationError.

    base: the pretrained model of the templates for texts and images; empty for their default.
    """
    texts = texts or text_template.Columns()
    if texts != text_template.Columns() or template is templates.Template.TEXT:
        _check_texts(texts, scheme, table, is_other_app=app is not None or template not in (None, "text"))
        template = templates.Template.TEXT
        if texts.answer:
            scheme = dataclasses.replace(scheme, label=texts.answer, label_option="--answer")
    if app is not None and template is not None:
        raise Refused("--app and --template both name the app; leave one out")
    question = question or study_template.Question()
    if question != study_template.Question() and app is None:
        template = template or templates.Template.STUDY
    is_study = template is templates.Template.STUDY
    if (question != study_template.Question() and not is_study) or (is_study and scheme.label):
        raise Refused(
            "--formula and the other options of a plan are for --template study, and --label is not"
        )
    if is_private and template is not templates.Template.TORCH:
        raise Refused(
            "--private creates a DP-SGD trainer, and needs --template torch; any other app trains with "
            "privacy through `hanse simulate --private`"
        )
    if scheme.without_none().time:
        _check_time(template, table, is_private=is_private)
    if table is None and scheme != schemes.Scheme(edges=scheme.edges if app else None):
        raise Refused(
            "--edges, --by, --dirichlet, --label, --person and --seed divide a table; add --partition TABLE"
        )
    is_folder = table is not None and table.is_dir()
    has_images = template is templates.Template.IMAGES or (template is None and is_folder)
    if table is not None and app is None and has_images:
        template = templates.Template.IMAGES
    elif table is not None and app is None:
        template = template or templates.Template.SKLEARN  # the example knows only its own columns
    if base and template not in (templates.Template.TEXT, templates.Template.IMAGES):
        raise Refused(
            "--base names the pretrained model for texts or images; add --text COLUMN, or leave it out"
        )
    if has_masks and (is_private or template not in ("study", "sklearn", "torch")):
        raise Refused(
            "--masks is for the templates study, sklearn and torch, without --private; for another app, run "
            "`hanse simulate --masks`"
        )
    target = directory.resolve()  # `missing/..` does not exist, but leads to a directory that does
    if target.name in app_config.HANSE_PACKAGES:
        raise Refused(
            f"Hanse has a package named {target.name}, and Python could import the directory in its place; "
            f"choose another name, such as my-{target.name}"
        )
    name = re.sub(r"[^a-z0-9]+", "-", target.name.lower())[:63].strip("-") or NAME
    edges, about_data = list[str](), ""
    try:
        if target.exists() and (not target.is_dir() or any(target.iterdir())):
            raise Refused(f"{directory} exists already; choose a new directory")
        if has_images:
            images = _create_for_images(directory, name, app, table, scheme, reporter, base)
            about_data = _describe_data(directory, has_parts=True) if app else ""
            return Created(name, template, images, about_data=about_data)
        predicts = template not in (None, templates.Template.STUDY, templates.Template.TEXT)
        # An own app may hold out its last rows. A template draws its test rows itself.
        scheme = dataclasses.replace(scheme, shuffle=app is not None and not scheme.without_none().time)
        partition = None
        if table:
            partition = table_parts.Partition(
                table,
                scheme,
                reporter,
                for_template=predicts,
                recognizes_person=is_study or predicts,
                asks=predicts,
                is_private=is_private,
            )
        with _removed_on_failure(target):
            if is_private:
                _make_trainer(directory, name, partition)
            elif is_study:
                _make_study(directory, name, partition, question)
            elif template is templates.Template.TEXT:
                values = text_template.choose_settings(texts, table, partition)
                default_base = text_template.LANGUAGE_MODEL if texts.answer else text_template.CLASSIFIER
                _make_for_texts(directory, name, partition, values, base or default_base)
            elif template is not None:
                _make_from(template, directory, name, partition)
            elif app is None:
                _copy_example(directory, name)
            else:
                proposal = proposals.make(app, name)
                edges = list(partition.rows) if partition else _name_edges(scheme.edges, proposal.edges)
                for note in _make_for(proposal, directory, name, edges, has_parts=partition is not None):
                    reporter.note(note)
                about_data = _describe_data(directory, has_parts=partition is not None)
            if partition and table:
                places = [directory / "edges" / edge / "data" for edge in partition.rows]
                _protect_parts(directory)
                partition.write(places)
                recipes.save(directory, table, partition.scheme, for_template=predicts, places=places)
                if is_study:
                    partition.write_codebooks(places)
                elif template is None:  # the other templates use only the labels
                    partition.notes += partition.describe_value_labels()
                if is_private:
                    partition.notes += private_template.add_columns(directory, partition)
            if has_masks:
                rows = partition.rows if partition else dict.fromkeys(templates.EDGES, templates.EXAMPLE_ROWS)
                masks.write_into(directory, rows, is_study=is_study)
    except app_errors.AppError as error:
        raise Refused(f"--app {app}: {error}") from error
    except OSError as error:
        if error.errno in _NO_ROOM:
            raise Refused(
                f"{directory} was not created: {error.strerror}; make room, or choose another disk"
            ) from error
        raise Refused(f"{error.filename or directory}: {error.strerror or error}") from error
    return Created(name, template, partition, edges, about_data)


@contextlib.contextmanager
def _removed_on_failure(directory: Path) -> Iterator[None]:
    """Remove what the command has written into an empty or new directory, so that it can run again."""
    new_directories = [path for path in (directory, *directory.parents) if not path.exists()]
    try:
        yield
    except BaseException:
        with contextlib.suppress(OSError):
            for name in ("app", "edges", _SHARED_DATA):
                shutil.rmtree(directory / name, ignore_errors=True)
            for name in ("README.md", "training.yaml", recipes.FILE, row_copies.IGNORE_FILE):
                (directory / name).unlink(missing_ok=True)
        for path in new_directories:
            with contextlib.suppress(OSError):
                path.rmdir()
        raise


def _protect_parts(directory: Path) -> None:
    """The parts keep their usual modes, because a dataset's owner copies them to where clients read them."""
    row_copies.protect_directory(directory / "edges", directory / row_copies.IGNORE_FILE, "/edges/*/data/")


def _copy_example(directory: Path, name: str) -> None:
    _copy(STARTER, directory, frozenset({directory.resolve()}))
    manifest = directory / "training.yaml"
    # Without quotes, YAML reads a name such as 2026 or no as a number or a boolean.
    manifest.write_text(
        manifest.read_text("utf-8").replace(f"  name: {NAME}\n", f'  name: "{name}"\n'), "utf-8"
    )


def _name_edges(chosen: int | None, app_count: int | None) -> list[str]:
    """Return the edges of an own app. chosen: by --edges. app_count: by the app."""
    if chosen is not None and not 1 <= chosen <= scenario.MAXIMUM_EDGES:
        raise Refused(f"--edges {chosen}: between 1 and {scenario.MAXIMUM_EDGES} edges can be simulated")
    count = chosen or min(app_count or len(EDGES), scenario.MAXIMUM_EDGES)
    digits = len(str(count - 1))
    return list(EDGES) if count == len(EDGES) else [f"edge-{number:0{digits}}" for number in range(count)]


def _make_for(
    proposal: proposals.Proposal, directory: Path, name: str, edges: Sequence[str], *, has_parts: bool
) -> list[str]:
    """Copy an app, write a training and edges for it, and return notes. Raises: AppError, OSError.

    has_parts: each edge gets its own data afterwards.
    """
    _copy(proposal.directory, directory / "app", frozenset({directory.resolve()}))
    ignore_files.copy(proposal.directory, directory / "app")
    proposal.write(directory / "app")
    training, sites = _TRAINING.format(name=name, run_config=_NO_OVERRIDES), _plain_sites(edges)
    notes = [*proposal.notes, *host_conflicts.describe_hidden_modules(directory / "app")]
    if proposal.edges not in (None, len(edges)):
        notes.append(f"the app asks for {proposal.edges} clients, and gets {len(edges)} edges")
    if proposal.edges is not None or len(edges) == 1:
        training = training.replace("minimum: 2", f"minimum: {len(edges)}")
    if _move_data(directory / "app", proposal, directory / _SHARED_DATA):
        readers = [] if has_parts else ["all edges"]
        if not has_parts:
            sites = {edge: site.replace("path: data", _SHARED_PATH) for edge, site in sites.items()}
        if proposal.server_reads_data:
            training += (
                f"  server:\n    data:\n      path: {_SHARED_DATA}  # `hanse apply` sends these to the hub\n"
            )
            readers.append("the server")
        moved = ", ".join(proposal.data_entries)
        notes.append(
            f"the project's {moved} is not part of the app: it is in {directory / _SHARED_DATA}"
            + (f", for {' and '.join(readers)}" if readers else "")
        )
    _write_manifests(directory, training, sites)
    app = directory / "app"
    notes += script_checks.describe_noise_guess(app)
    return [*notes, *local_wheels.follow(proposal.directory, app), *public_data.notes(app)]


def _describe_data(directory: Path, *, has_parts: bool) -> str:
    """Return how an own app gets its data. has_parts: the edges' directories are already filled."""
    app, folder = app_config.load(directory / "app"), f"{directory / 'edges'}/EDGE/data"
    if (directory / _SHARED_DATA).exists() and not has_parts:
        return f"to give an edge its own data, change hostPath in {directory / 'edges'}/EDGE/site.yaml"
    place = f"each edge's part is in {folder}" if has_parts else f"put data into {folder}"
    if app.data_at:
        return f"{place}; the app finds them at {app.data_at} (data-at in its pyproject.toml)"
    if app.scripts:
        return f"{place}; pass {{data}} to the script, or set data-at in [tool.hanse]"
    files = {name: (directory / "app" / name).read_bytes() for name in bundle.files(directory / "app")}
    if dataset_reads.never_takes_path(files, ["data"], is_script=False):
        return f'{place}; the ClientApp does not read it yet, so have it open context.node_config["data"]'
    return f'{place}; an edge passes that directory to the ClientApp as context.node_config["data"]'


def _move_data(app: Path, proposal: proposals.Proposal, target: Path) -> bool:
    """Move the project's data out of the app, except for modules. Return whether there were any."""
    sources, data_at = [app / entry for entry in proposal.data_entries], app / proposal.data_at
    root = data_at if data_at.is_dir() else data_at.parent
    paths = (path for source in sources for path in (source, *source.rglob("*")))
    files = [path for path in paths if path.is_file() and path.suffix != ".py"]
    if files:
        row_copies.protect_directory(target, target.parent / row_copies.IGNORE_FILE, f"/{target.name}/")
    for file in files:
        (target / file.relative_to(root)).parent.mkdir(parents=True, exist_ok=True)
        file.rename(target / file.relative_to(root))
    return bool(files)


def _make_from(
    template: templates.Template, directory: Path, name: str, partition: table_parts.Partition | None
) -> None:
    for source in template.directories:
        _copy(source, directory, frozenset({directory.resolve()}))
    training = _TRAINING.format(name=name, run_config=template.run_config(partition)) + template.further_spec
    edges = list(partition.rows) if partition else templates.EDGES
    _write_manifests(directory, training, _plain_sites(edges, templates.SPLIT_SEED))
    if partition is None:
        _write_example_tables(directory)


def _make_study(
    directory: Path, name: str, partition: table_parts.Partition | None, question: study_template.Question
) -> None:
    if partition is None and question != study_template.Question():
        raise Refused("--formula needs a table; add --partition TABLE, or write it into training.yaml later")
    question = question.checked(partition.header) if partition else study_template.EXAMPLE
    (source,) = templates.Template.STUDY.directories
    _copy(source, directory, frozenset({directory.resolve()}))
    rows = partition.rows if partition else dict.fromkeys(templates.EDGES, templates.EXAMPLE_ROWS)
    training = _TRAINING.format(
        name=name, run_config=question.run_config(partition.person if partition else "")
    )
    training += question.state_purpose()
    sites = {
        edge: _EDGE.format(
            number=number, edges=len(rows), further=study_template.NODE_CONFIG.format(rows=count)
        )
        for number, (edge, count) in enumerate(rows.items())
    }
    # A study that starts without a site would answer another question.
    _write_manifests(directory, training.replace("minimum: 2", f"minimum: {len(rows)}"), sites)
    if partition is None:
        _write_example_tables(directory)


def _check_time(template: templates.Template | None, table: Path | None, *, is_private: bool) -> None:
    if table is None:
        raise Refused("--time refers to a column of a table; add --partition TABLE")
    if is_private:
        raise Refused(
            "--time cannot be used with --private, because the choice of the latest rows would depend on "
            "other people's rows, which the noise does not cover; remove one of them"
        )
    if table.is_dir() or template not in (None, "sklearn", "torch", "xgboost"):
        raise Refused(
            "--time is for the sklearn, torch and xgboost templates, or for --app with a table; remove it"
        )


def _check_texts(
    texts: text_template.Columns, scheme: schemes.Scheme, table: Path | None, *, is_other_app: bool
) -> None:
    if is_other_app:
        raise Refused("--text and --answer are for the template text; leave out --app and --template")
    if table is None and texts != text_template.Columns():
        raise Refused("--text and --answer name columns of a table; add --partition TABLE")
    if table is not None and not texts.text:
        raise Refused("name the column with the texts with --text COLUMN")
    if texts.answer and (scheme.label or scheme.dirichlet):
        raise Refused(
            "--answer tunes a language model, which has no classes; leave out --label and --dirichlet"
        )


def _make_for_texts(
    directory: Path, name: str, partition: table_parts.Partition | None, values: Mapping[str, str], base: str
) -> None:
    (source,) = templates.Template.TEXT.directories
    _copy(source, directory, frozenset({directory.resolve()}))
    (directory / "app" / locks.FILE).unlink(missing_ok=True)  # of a run of the example clinic-lora
    base_models.declare(directory / "app", base)
    run_config = text_template.place_settings(values, directory / "app")
    edges = list(partition.rows) if partition else templates.EDGES
    _write_manifests(directory, _TRAINING.format(name=name, run_config=run_config), _plain_sites(edges))
    if partition is None:
        for edge in edges:
            table = text_template.example_table(edge)
            (directory / "edges" / edge / "data" / "data.csv").write_text(table, "utf-8")


def _create_for_images(
    directory: Path,
    name: str,
    app: Path | None,
    folder: Path | None,
    scheme: schemes.Scheme,
    reporter: Reporter,
    base: str,
) -> image_parts.Partition | None:
    if folder is not None and not folder.is_dir():
        raise Refused(f"--partition {folder}: want a folder with one folder of images for each class")
    partition = image_parts.Partition(folder, scheme, for_template=app is None) if folder else None
    edges = list(partition.rows) if partition else list(templates.EDGES)
    with _removed_on_failure(directory.resolve()):
        if app is None:
            (source,) = templates.Template.IMAGES.directories
            _copy(source, directory, frozenset({directory.resolve()}))
            if base:  # timm's own names, such as resnet50.a1_in1k, lack the organisation
                is_complete = "/" in base or Path(base).is_dir()
                base_models.declare(directory / "app", base if is_complete else f"timm/{base}")
            training = _TRAINING.format(name=name, run_config=templates.IMAGES_RUN_CONFIG)
            _write_manifests(directory, training, _plain_sites(edges))
        else:
            for note in _make_for(proposals.make(app, name), directory, name, edges, has_parts=True):
                reporter.note(note)
        places = [directory / "edges" / edge / "data" for edge in edges]
        if partition and folder:
            recipes.save(directory, folder, scheme, for_template=app is None)
            _protect_parts(directory)
            partition.write(places)
        for number, place in enumerate(() if partition else places):
            example_images.write(place, number)
    return partition


def _make_trainer(directory: Path, name: str, partition: table_parts.Partition | None) -> None:
    _copy(private_template.SOURCE, directory, frozenset({directory.resolve()}))
    task = partition.task if partition else ""
    training = _TRAINING.format(name=name, run_config=private_template.run_config(task)) + templates.TEST_SET
    counts = (
        partition.count_persons() if partition else dict.fromkeys(templates.EDGES, templates.EXAMPLE_ROWS)
    )
    person = partition.person if partition else ""
    sites = {edge: private_template.edge_manifests(count, task, person) for edge, count in counts.items()}
    _write_manifests(directory, training, sites)
    if partition is None:
        _write_example_tables(directory)


def _plain_sites(edges: Sequence[str], further_config: str = "") -> dict[str, str]:
    return {
        edge: _EDGE.format(number=number, edges=len(edges), further=further_config.format(number=number))
        for number, edge in enumerate(edges)
    }


def _write_manifests(directory: Path, training: str, sites: Mapping[str, str]) -> None:
    """Write the training and each edge's manifests.

    sites: the manifests of each edge, by its name.
    """
    (directory / "training.yaml").write_text(training, "utf-8")
    for edge, manifests in sites.items():
        data = directory / "edges" / edge / "data"
        (data if _SHARED_PATH not in manifests else data.parent).mkdir(parents=True)
        (data.parent / "site.yaml").write_text(manifests, "utf-8")


def _write_example_tables(directory: Path) -> None:
    for edge in templates.EDGES:
        (directory / "edges" / edge / "data" / "data.csv").write_text(templates.example_table(edge), "utf-8")


def _copy(source: Path, target: Path, skipped: frozenset[Path]) -> None:
    """Copy a directory. Unlike `shutil.copytree`, stop at the first error and make the copy writable.

    skipped: directories that would be copied without end: the new one, and those above `source`.
    """
    skipped |= {source.resolve()}
    names = [path.name for path in source.iterdir()]
    target.mkdir(parents=True, exist_ok=True)
    for name in sorted(set(names) - _NOT_COPIED(source, names)):
        path = source / name
        if path.is_file():
            shutil.copyfile(path, target / name)
            (target / name).chmod(path.stat().st_mode & 0o777 | stat.S_IWUSR)
        elif path.is_dir() and path.resolve() not in skipped:
            _copy(path, target / name, skipped)

"""`hanse new` divides folders of images, and the template finds classes in folders as people keep them."""

import runpy
import shutil
import unicodedata
from pathlib import Path

import pytest
from typer import testing

from hanse.apps.partitions import image_parts
from hanse.cli import root
from hanse.common.installed import bundled

folders = runpy.run_path(str(bundled.SIMULATIONS / "templates/images/app/images/folders.py"))


def save(directory: Path, *names: str) -> Path:
    for name in names:
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_bytes(name.encode())
    return directory


def classes(images) -> list[str]:
    return sorted(name for _, name in images)


def new(*words):
    return testing.CliRunner().invoke(root.app, ["new", *map(str, words)])


def test_spellings_of_a_folder_are_one_class_and_other_files_are_listed(tmp_path):
    on_a_mac = unicodedata.normalize("NFD", "Käfer")
    save(tmp_path, f"{on_a_mac}/a.JPG", "käfer /2024/b.png", "ant/c.webp")
    save(tmp_path, "ant/._c.webp", "ant/Thumbs.db", "ant/d.heic", "loose.png")
    (tmp_path / "ant/again").symlink_to(tmp_path)
    listing = folders["read"](tmp_path, 0)
    assert classes(listing.training) == ["ant", "käfer", "käfer"]
    assert sorted(path.name for paths in listing.unused.values() for path in paths) == ["d.heic", "loose.png"]


def test_the_folders_train_and_val_are_no_classes(tmp_path):
    save(tmp_path, "Train/cat/a.png", "Train/dog/b.png", "val/cat/c.png", "test/dog/d.png")
    listing = folders["read"](tmp_path, 0.9)
    assert (classes(listing.training), classes(listing.validation)) == (["cat", "dog"], ["cat"])
    assert list(listing.unused) == ["outside the folders train and val"]


def test_what_a_file_system_keeps_beside_train_is_no_class(tmp_path):
    save(tmp_path, "train/cat/a.png", "train/dog/b.png", "lost+found/c.png", ".snapshot/d.png")
    assert classes(folders["read"](tmp_path, 0).training) == ["cat", "dog"]


def test_a_train_among_vehicles_is_a_class(tmp_path):
    assert classes(folders["read"](save(tmp_path, "train/a.png", "bus/b.png"), 0).training) == [
        "bus",
        "train",
    ]


@pytest.mark.parametrize(
    "names",
    [
        ["train/2024/a.png", "train/2025/b.png", "bus/c.png"],
        ["test/north/a.png", "control/north/b.png"],
        ["Train/cat/a.png", "Train/dog/b.png", "val/cat/c.png"],
        ["train/cat/a.png", "train/dog/b.png"],
        [unicodedata.normalize("NFD", "Käfer/a.png"), "käfer /b.png", "ant/c.png"],
    ],
)
def test_the_division_and_the_template_find_the_same_classes(tmp_path, names):
    listing = folders["read"](save(tmp_path, *names), 0)
    images, expected = zip(*listing.training, *listing.validation, strict=True)
    assert image_parts.classes_of([image.relative_to(tmp_path) for image in images]) == list(expected)
    assert len(images) == len(names)


def test_copies_of_an_image_stay_on_one_side(tmp_path):
    save(tmp_path, *(f"cat/{number}.png" for number in range(40)))
    shutil.copytree(tmp_path / "cat", tmp_path / "cat/copies")
    listing = folders["read"](tmp_path, 0.5)
    training, validation = (
        {path.name for path, _ in side} for side in (listing.training, listing.validation)
    )
    assert len(training) + len(validation) == 40
    assert min(len(training), len(validation)) > 10


def test_a_folder_is_divided_with_its_classes(tmp_path, monkeypatch):
    names = [f"{kind}/{number}.jpg" for kind in ("cat", "dog") for number in range(6)]
    save(tmp_path / "pets", *names, "notes.txt")
    monkeypatch.chdir(tmp_path)
    result = new("--partition", "pets")
    assert "3 edges with 4 each of the 12 images of pets" in result.stdout
    assert "were not copied: 1" in result.stdout
    copies = Path("pets-federated/edges").glob("*/data/*/*")
    assert sorted(f"{path.parent.name}/{path.name}" for path in copies) == names
    assert Path("pets-federated/app/images/folders.py").is_file()


@pytest.mark.parametrize(
    ("names", "options", "cause"),
    [
        (["a.csv", "b.csv"], [], "found 0 such folders"),
        (["cat/a.png", "dog/b.png", "dog/c.png"], ["--by", "ward"], "the class of an image is its folder"),
    ],
)
def test_a_folder_that_cannot_be_divided_leaves_nothing(tmp_path, names, options, cause):
    result = new(tmp_path / "study", "--partition", save(tmp_path / "in", *names), *options)
    assert (result.exit_code, cause in result.stderr) == (2, True), result.output
    assert not (tmp_path / "study").exists()


@pytest.mark.parametrize(
    ("names", "cause"),
    [
        (["sick/a.nii.gz", "well/b.nii.gz"], "sick/a.nii.gz is a volume"),
        (
            ["images/a.png", "images/b.png", "masks/a.png", "masks/b.png"],
            "masks/a.png looks like a segmentation",
        ),
        (["sick/a.png", "sick/a_mask.png", "well/b.png"], "sick/a_mask.png looks like a segmentation"),
    ],
)
def test_volumes_and_segmentations_are_sent_to_an_own_app(tmp_path, names, cause):
    study, folder = tmp_path / "study", save(tmp_path / "in", *names)
    app = ("--app", bundled.SIMULATIONS / "hospitals/app")
    refusal = " ".join(new(study, "--partition", folder).stderr.split())
    assert cause in refusal and "pass it with --app, omit --partition" in refusal
    assert "omit --partition" in " ".join(new(study, "--partition", folder, *app).stderr.split())
    assert new(study, *app).exit_code == 0 and list(study.glob("edges/*/data"))


def test_photos_of_masks_are_a_class_and_a_lost_class_is_named(tmp_path):
    names = [f"{kind}/{number}.png" for kind in ("mask", "no_mask") for number in range(6)]
    folder = save(tmp_path / "in", *names, "visor/0.pdf")
    result = new(tmp_path / "study", "--partition", folder, "--base", "resnet50.a1_in1k")
    assert "visor is not a class, because it has no file in BMP, DICOM" in result.stdout
    assert 'models = ["timm/resnet50.a1_in1k"]' in (tmp_path / "study/app/pyproject.toml").read_text()


def test_images_that_cannot_be_read_are_refused_and_notes_are_not(tmp_path):
    listing = folders["read"](save(tmp_path, "cat/1.png", "dog/2.png", "dog/notes.txt"), 0)
    assert not folders["describe_unreadable"](listing, {"damaged"})
    listing = folders["read"](save(tmp_path, "cat/3.HEIC"), 0)
    listing.unused["damaged"] += [tmp_path / "cat/1.png", tmp_path / "dog/2.png"]
    refusal = folders["describe_unreadable"](listing, {"damaged"})
    assert "images: 1 (only" in refusal and "2 (damaged)" in refusal and "`skip-unreadable: true`" in refusal
    assert "such as cat/3.HEIC" in " ".join(
        new(tmp_path.with_name("new"), "--partition", tmp_path).output.split()
    )

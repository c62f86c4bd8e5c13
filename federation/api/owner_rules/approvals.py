"""What a training asks of a data owner, and the owner's verdict about it.

The agent publishes each request in the status of the EdgePolicy that asks. `hanse approve` copies the
request's terms into a verdict, in an annotation of that policy, because a field of the spec would fight with
GitOps tools. The agent keeps waiting apps in ConfigMaps, so that owners read them with their own permissions
and without the hub.
"""

from __future__ import annotations

import datetime as dt
import functools
import hashlib
import json
from collections.abc import Iterable
from enum import StrEnum
from typing import Annotated

import pydantic
from pydantic import Field

from federation.api import dataset, meta
from federation.api.meta import ApiModel, Change, Doc
from federation.api.owner_rules import release, statements

ANNOTATION = f"{meta.GROUP}/approvals"
"""An annotation of an EdgePolicy: a JSON list of verdicts, oldest first."""

MAXIMUM_ANNOTATION_BYTES = 192 * 1024
"""All annotations of an object may have 256 KiB together."""
MAXIMUM_REASON_CHARACTERS = 300
MAXIMUM_RUN_CONFIG_CHARACTERS = 4000
"""In the terms. With another number, the stored approvals of longer run configs would match nothing."""
MAXIMUM_WHOLE_RUN_CONFIG_CHARACTERS = 32_000
MOST_WHOLE_RUN_CONFIGS = 4
"""In one status. Kubernetes stores at most 1.5 MiB of a policy."""
MAXIMUM_TEXT_CHARACTERS = 400
MOST_REQUESTS = 30
MOST_SENTENCES = 16
MOST_ALLOWANCES = 100

DEFAULT_RUNS = 10
"""For how many runs like the reviewed one the approval of a project suffices."""
ROUNDS_KEY = "num-server-rounds"
EVALUATION = "Evaluation"
"""The strategy that trains nothing."""
_EVALUATION_REPLIES = 4
"""One reply, and the retries after a failure."""

APP_PART_BYTES = 700 * 1024
"""How much of an app one ConfigMap holds for a review."""
APP_KEY = "app.fab"

_AGENT = Change.BY_AGENT
_CUT = " ... cut, sha256:"
_Text = Annotated[str, Field(max_length=MAXIMUM_TEXT_CHARACTERS)]
_Sentences = Annotated[tuple[_Text, ...], Field(max_length=MOST_SENTENCES)]
_DIGEST_CHARACTERS = 64  # SHA-256 in hexadecimal


class Use(StrEnum):
    """What the hub asks for.

    EVALUATION: a client evaluates and stores a model for a model service.
    SERVICE: pods answer requests with the model.
    """

    TRAINING = "Training"
    EVALUATION = "Evaluation"
    SERVICE = "Service"


class Terms(ApiModel):
    """What an approval covers. All of it is the hub's word; the edge enforces app, image and run config."""

    training: Annotated[_Text, Doc("is the training, as NAMESPACE/NAME.", _AGENT)]
    use: Annotated[
        Use, Doc("specifies what the hub is requesting. A service uses the training's model.", _AGENT)
    ] = Use.TRAINING
    dataset: Annotated[_Text, Doc("is the dataset, by spec.name.", _AGENT)]
    app_digest: Annotated[
        _Text, Doc("is the digest of the app. It is empty for an app that is installed in an image.", _AGENT)
    ] = ""
    client_app: Annotated[
        _Text, Doc("is the import path of an app that is installed in an image, as module:attribute.", _AGENT)
    ] = ""
    predictor: Annotated[
        _Text | None, Doc("is the function that a service calls instead of the app's own.", _AGENT)
    ] = None
    image: Annotated[
        _Text, Doc("is the client's image. It is empty if the edge's own image is used.", _AGENT)
    ] = ""
    run_config: Annotated[
        str,
        Field(max_length=MAXIMUM_RUN_CONFIG_CHARACTERS),
        Doc(
            "overrides the app's run config, as JSON. A long value is truncated and ends with its hash.",
            _AGENT,
        ),
    ] = "{}"
    strategy: Annotated[
        _Text, Doc("is the name of the strategy. It is empty for the app's own ServerApp.", _AGENT)
    ] = ""
    rounds: Annotated[
        meta.BigCount, Doc("is the number of rounds, or 0 if the training does not declare it.", _AGENT)
    ] = 0
    privacy: Annotated[_Text, Doc("is the training's spec.privacy, as JSON.", _AGENT)] = "{}"
    purpose: Annotated[_Text, Doc("is the training's spec.purpose.", _AGENT)] = ""
    creator: Annotated[
        _Text, Doc("is the user on the hub who created the training. It is empty if unknown.", _AGENT)
    ] = ""
    project: Annotated[
        _Text | None,
        Doc("is NAMESPACE/NAME if the approval covers many runs of the trainings NAME and NAME-*.", _AGENT),
    ] = None
    statement: Annotated[
        statements.Statement | None, Doc("is what each of these runs may send, and may vary.", _AGENT)
    ] = None

    def count_replies(self) -> int:
        """Return how many replies one run of a project may send."""
        if self.strategy == EVALUATION or self.statement is None:
            return _EVALUATION_REPLIES
        return self.statement.count_replies(self.rounds) + release.SPARE_REPLIES

    @property
    def id(self) -> str:
        """A name for exactly these terms. It is long enough that a hub cannot find a second set for it."""
        text = json.dumps(self.manifest(), sort_keys=True)
        return hashlib.sha256(text.encode()).hexdigest()[:32]


class Mirror(StrEnum):
    """How an edge uses its owner's package mirror."""

    ONLY = "Only"
    FIRST = "First"


class Installed(ApiModel):
    """What an edge's clients have without a wheel from the hub or a mirror."""

    image: Annotated[_Text, Doc("is the edge's own client image, on a cluster.", _AGENT)] = ""
    python: Annotated[_Text, Doc("is the Python version, on a standalone edge.", _AGENT)] = ""
    packages: Annotated[
        dict[str, _Text],
        Field(max_length=512),
        Doc("are the machine's versions of the packages that the app brings, by name.", _AGENT),
    ] = Field(default_factory=dict)


class CheckSettings(ApiModel):
    """What the edge's check of disclosure would get for a training."""

    columns: Annotated[dataset.Columns | None, Doc("is the dataset's spec.columns.", _AGENT)] = None
    minimum_persons: Annotated[
        _Text | None, Doc("is the dataset's minimum number of people, if it sets one.", _AGENT)
    ] = None
    masked: Annotated[
        bool, Doc("is true if the rule requires secure aggregation among known members.", _AGENT)
    ] = False
    private: Annotated[bool, Doc("is true if the gate adds noise.", _AGENT)] = False
    filtered: Annotated[
        bool | None,
        Doc(
            "is true if the gate lets only arrays and metrics leave, as with an egress policy or secure "
            "aggregation.",
            _AGENT,
        ),
    ] = None


class ApprovalRequest(ApiModel):
    """A training that waits for the owner's approval."""

    terms: Annotated[Terms, Doc("are what an approval would cover.", _AGENT)]
    rule: Annotated[_Text, Doc("is the rule that requires the approval.", _AGENT)]
    warnings: Annotated[
        _Sentences | None,
        meta.atomic(
            "mention an earlier rejection of the code, what would stop it despite an approval, "
            "the comparisons that an approval covers, and an approval that expires soon.",
            _AGENT,
        ),
    ] = None
    answer: Annotated[
        _Sentences,
        meta.atomic(
            "summarizes whether raw records can leave the edge, and what the owner has to trust.", _AGENT
        ),
    ] = ()
    mirror: Annotated[
        Mirror | None,
        Doc(
            "indicates whether wheels come only or preferably from the edge's mirror, if it has one.", _AGENT
        ),
    ] = None
    installed: Annotated[
        Installed | None,
        Doc("describes what is already installed at the edge, if the app brings packages.", _AGENT),
    ] = None
    check: Annotated[
        CheckSettings | None, Doc("contains the limits on which the review of a template is based.", _AGENT)
    ] = None
    signatures: Annotated[
        _Sentences, meta.atomic("are the signatures and reviews that the owner's keys confirm.", _AGENT)
    ] = ()
    leaves: Annotated[
        _Sentences,
        meta.atomic("describes what could leave the edge, and which budget that would spend.", _AGENT),
    ] = ()
    lacks_keys: Annotated[
        bool | None,
        Doc(
            "is true if the training can start only after the owner has stored the keys of other gates.",
            _AGENT,
        ),
    ] = None
    automatic_rule: Annotated[
        _Text, Doc("is a rule that allows it at another time without an approval.", _AGENT)
    ] = ""
    runs: Annotated[
        meta.Count | None,
        Doc("is the number of runs that a project's approval allows, unless the owner grants fewer.", _AGENT),
    ] = None
    ledger: Annotated[
        _Text | None,
        Doc("identifies the edge's counts of replies. A project's approval ends if they are lost.", _AGENT),
    ] = None
    renews: Annotated[
        dt.datetime | None,
        Doc("is the time of an approval of the same terms that no longer suffices, if there is one.", _AGENT),
    ] = None
    whole_run_config: Annotated[
        Annotated[str, Field(max_length=MAXIMUM_WHOLE_RUN_CONFIG_CHARACTERS)] | None,
        Doc(
            "is the complete run config, if terms.runConfig is truncated and it fits into the status.", _AGENT
        ),
    ] = None

    @property
    def shown_terms(self) -> Terms:
        """The terms as a review shows them. A verdict has `terms`, whose hash covers the same run config."""
        return self.terms.model_copy(update={"run_config": self.whole_run_config or self.terms.run_config})


class Allowance(ApiModel):
    """What remains of a project's approval."""

    project: Annotated[_Text, Doc("is the project, as NAMESPACE/NAME.", _AGENT)]
    replies: Annotated[meta.BigCount, Doc("is the number of replies that the approval allows.", _AGENT)]
    remaining_replies: Annotated[
        meta.BigCount, Doc("is what is left of them, less what begun runs may still send.", _AGENT)
    ]


class Result(StrEnum):
    APPROVED = "Approved"
    REJECTED = "Rejected"


class Verdict(ApiModel):
    """An approval or a rejection. by: the owner's Kubernetes user. reason: the hub receives it.

    runs, ledger: of a project's approval; see `ApprovalRequest`.
    """

    result: Result
    terms: Terms
    by: _Text = ""
    at: pydantic.AwareDatetime
    expires: pydantic.AwareDatetime | None = None
    reason: Annotated[str, Field(max_length=MAXIMUM_REASON_CHARACTERS)] = ""
    runs: Annotated[int, Field(ge=1, le=DEFAULT_RUNS)] | None = None
    ledger: _Text | None = None

    @property
    def occasion(self) -> str:
        """A text that changes only if the owner decides again."""
        return f"{self.terms.id} {self.at.timestamp()}"

    @property
    def id(self) -> str:
        """The digest of `occasion`. The gate counts replies by it."""
        return hashlib.sha256(self.occasion.encode()).hexdigest()

    @property
    def allowance(self) -> int:
        """The replies that all runs of a project share."""
        return (self.runs or 1) * self.terms.count_replies()

    def has_expired(self, now: dt.datetime) -> bool:
        return self.expires is not None and now >= self.expires

    def expires_soon(self, now: dt.datetime) -> bool:
        """Whether it is in its last week, or in the last quarter of a life shorter than four weeks."""
        if self.expires is None:
            return False
        return self.expires - now <= min(dt.timedelta(days=7), (self.expires - self.at) / 4)


_VERDICTS = pydantic.TypeAdapter(tuple[Verdict, ...])


@functools.lru_cache(maxsize=64)  # the agent decides every second
def verdicts_in(annotation: str) -> tuple[Verdict, ...]:
    """Return the verdicts that a policy's annotation holds.

    Raises: ValueError, also for an unknown field, which may be a restriction.
    """
    try:
        return _VERDICTS.validate_json(annotation or "[]")
    except pydantic.ValidationError as error:
        raise ValueError(f"the annotation {ANNOTATION} is damaged, or of a newer version") from error


def annotation_of(verdicts: Iterable[Verdict]) -> str:
    return json.dumps([verdict.manifest(defaults=False) for verdict in verdicts], separators=(",", ":"))


def introduce_rejection(cluster: str) -> str:
    """Return how an edge's message about a rejection begins. The hub has no other sign of one."""
    return f"The owner of {cluster} has rejected "


def is_in_project(training: str, project: str) -> bool:
    """Both are names, or both are NAMESPACE/NAME."""
    return training == project or training.startswith(f"{project}-")


def list_latest(verdicts: Iterable[Verdict]) -> list[Verdict]:
    """Return the latest approval of each project."""
    approved = (
        verdict for verdict in verdicts if verdict.result is Result.APPROVED and verdict.terms.project
    )
    return list(
        {verdict.terms.project: verdict for verdict in sorted(approved, key=lambda each: each.at)}.values()
    )


def names_in(annotation: str) -> list[str]:
    """Return the trainings that are approved by name alone, as 0.2.0 has stored them."""
    return [part.strip() for part in annotation.split(",") if part.strip()]


def bounded(text: str, characters: int = MAXIMUM_TEXT_CHARACTERS) -> str:
    """Cut a text so that different texts stay different."""
    if len(text) < characters:  # a cut text has the full length, so no whole text equals it
        return text
    end = _CUT + hashlib.sha256(text.encode(errors="surrogatepass")).hexdigest()
    return text[: characters - len(end)] + end


def is_cut(text: str) -> bool:
    return text[:-_DIGEST_CHARACTERS].endswith(_CUT)


def app_part_name(digest: str, number: int) -> str:
    """Return the name of a ConfigMap with a part of an app. The first has the number 0."""
    return f"hanse-review-{digest.removeprefix('sha256:')}-{number}"

"""The types that all resources share: base models, documented fields, CEL rules, metadata and conditions.

The models are the single source. Bounds, default, description and mutability of a field are declared beside
it. The CRDs and the validation without Kubernetes are both derived from them (schema.py).
"""

from __future__ import annotations

import contextlib
import functools
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from decimal import Decimal
from enum import StrEnum
from typing import Annotated, Any, ClassVar, NamedTuple, Self

from pydantic import (
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    GetCoreSchemaHandler,
    GetJsonSchemaHandler,
    WithJsonSchema,
)
from pydantic.alias_generators import to_camel
from pydantic.json_schema import JsonSchemaValue
from pydantic_core import CoreSchema, core_schema

GROUP = "hanse.dev"
VERSION = "v1alpha1"
API_VERSION = f"{GROUP}/{VERSION}"

CLUSTER_LABEL = f"{GROUP}/cluster"
"""The label with a cluster's name. Selectors find it at each cluster, although no one has set it."""

# These keys carry a field's documentation to schema.py, which writes the description.
DOC_TEXT = "x-doc-text"
DOC_CHANGE = "x-doc-change"
DOC_REFUSAL = "x-doc-refusal"


class Change(StrEnum):
    """When a field may change. It is the last sentence of the field's description."""

    NEVER = "Cannot be updated."
    UNTIL_STARTED = "Cannot be updated once the training has started."
    ANY_TIME = "Can be updated at any time."
    ONCE = "Can be set to true at any time, but not back to false."
    NEXT_ROUND = "Updates take effect in the next round."
    BUT_ROUNDS = "Apart from its rounds, it cannot be updated."
    GROWS = "Can be increased at any time, which takes effect in the next round."
    NEXT_START = "Updates apply to processes that start afterwards."
    NEXT_TRAINING = "Updates apply to trainings that start afterwards."
    REPLACES_CLIENTS = "An update replaces the running clients."
    BY_HUB = "Populated by the hub."
    BY_AGENT = "Populated by the edge agent."
    BY_HANSE = "Populated by Hanse."


@dataclass(frozen=True)
class Doc:
    """A field's documentation and Kubernetes extensions.

    text: continues after the field's name ("is how long ..."). Default, bounds and mutability are appended
        from the schema.
    extensions: merged into the field's schema.
    refusal: the message if a user changes an immutable field, where the next step is not obvious.
    """

    text: str
    change: Change
    extensions: Mapping[str, Any] = field(default_factory=dict)
    refusal: str = ""

    def __get_pydantic_json_schema__(
        self, core: CoreSchema, handler: GetJsonSchemaHandler
    ) -> JsonSchemaValue:
        """Add the documentation to the field's JSON schema."""
        schema = {**handler(core), DOC_TEXT: self.text, DOC_CHANGE: self.change.value, **self.extensions}
        return schema | ({DOC_REFUSAL: self.refusal} if self.refusal else {})


class Rule(NamedTuple):
    """One CEL rule of an object: the condition, the message if it is false, and the field that the message is
    about.

    checks_new_objects: `oldSelf` is an optional value, so the rule also applies where there is no old one.
    """

    rule: str
    message: str
    field_path: str = ""
    checks_new_objects: bool = False

    def schema(self) -> dict[str, Any]:
        """Return the rule as an entry of x-kubernetes-validations."""
        entry: dict[str, Any] = {"rule": self.rule, "message": self.message}
        if self.checks_new_objects:
            entry["optionalOldSelf"] = True
        return entry | {"fieldPath": self.field_path} if self.field_path else entry


def exactly_one_of(*names: str) -> Rule:
    choices = ", ".join(names[:-1]) + " and " + names[-1]
    return Rule(
        f"[{', '.join(f'has(self.{n})' for n in names)}].filter(given, given).size() == 1",
        f"give exactly one of {choices}",
    )


def any_of(*names: str) -> Rule:
    """For an object that restricts: an empty one would look like a restriction, and be none."""
    choices = " or ".join(filter(None, (", ".join(names[:-1]), names[-1])))
    return Rule(
        " || ".join(f"has(self.{name})" for name in names),
        f"is empty; give {choices}, or leave it out to restrict nothing",
    )


class ApiModel(BaseModel):
    """A frozen part of a resource. Fields are snake_case in Python and camelCase in YAML; unknown fields are
    errors.
    """

    model_config = ConfigDict(
        frozen=True, extra="forbid", alias_generator=to_camel, populate_by_name=True, allow_inf_nan=False
    )
    CEL: ClassVar[tuple[Rule, ...]] = ()

    @classmethod
    def __get_pydantic_json_schema__(cls, core: CoreSchema, handler: GetJsonSchemaHandler) -> JsonSchemaValue:
        """Add the class's CEL rules to its JSON schema."""
        schema = handler.resolve_ref_schema(handler(core))
        if cls.CEL:
            schema["x-kubernetes-validations"] = [rule.schema() for rule in cls.CEL]
        return schema

    def manifest(self, *, defaults: bool = True) -> dict[str, Any]:
        """Return the object as in YAML: JSON types, camelCase, without absent fields.

        defaults: include the default of each field that was not given. Pass False for an object that is
        applied: defaults would undo what others changed, such as `suspend: true`.
        """
        return self.model_dump(mode="json", by_alias=True, exclude_none=True, exclude_unset=not defaults)


class StatusModel(ApiModel):
    """A part of a status. An older or a newer release may have written it, so validation is tolerant.

    Unknown fields, unknown words of an enum and values beyond their bounds are kept. A value of another type
    counts as absent. An absent field that the schema requires is empty, 0, or the start of 1970.

    The CRD has the declared rules, and `model_validate_json` checks them.
    """

    @classmethod
    def __get_pydantic_core_schema__(
        cls, source: type[BaseModel], handler: GetCoreSchemaHandler
    ) -> CoreSchema:
        """Give the model tolerant fields for Python objects, beside the declared ones for JSON."""
        schema = handler(source)
        model: Any = handler.resolve_ref_schema(schema)
        if (declared := model["schema"])["type"] == "model-fields":  # each use of the class calls this again
            fields = {
                name: field | {"schema": _or_default(field["schema"], handler)}
                for name, field in declared["fields"].items()
            }
            tolerant = declared | {"fields": fields, "extra_behavior": "allow"}
            model["schema"] = core_schema.json_or_python_schema(declared, tolerant, serialization=tolerant)
            model["extra_behavior"] = "allow"
        return schema

    def without_defaults(self) -> Self:
        """Return the same value, whose manifest leaves out each field that has its default."""
        fields = type(self).model_fields
        defaults = {name: field.get_default(call_default_factory=True) for name, field in fields.items()}
        return self.model_validate({name: value for name, value in self if value != defaults.get(name)})

    def stored(self) -> dict[str, Any]:
        """Return the fields that were read, known or not, as JSON types."""
        return self.model_dump(mode="json", by_alias=True, exclude_unset=True)


_BOUNDS = frozenset({"min_length", "max_length", "pattern", "ge", "le"})
_EMPTY = {"str": "", "int": 0, "datetime": datetime.fromtimestamp(0, UTC)}


def _or_default(schema: Any, handler: GetCoreSchemaHandler) -> Any:
    """Return the core schema of a field that has its default if its value is absent or of another type."""
    if schema["type"] != "default":
        target: Any = handler.resolve_ref_schema(schema)
        empty = _word(target["cls"], "") if target["type"] == "enum" else _EMPTY[target["type"]]
        schema = core_schema.with_default_schema(schema, default=empty)
    return _unbounded(schema, handler) | {"on_error": "default"}


def _unbounded(schema: Any, handler: GetCoreSchemaHandler) -> Any:
    """Return a core schema that checks only types. Lists and maps leave out the items of other types."""

    def or_omitted(item: Any) -> CoreSchema:
        return core_schema.with_default_schema(_unbounded(item, handler), on_error="omit")

    result = {key: value for key, value in schema.items() if key not in _BOUNDS}
    target: Any = handler.resolve_ref_schema(schema)
    match target["type"]:
        case "default" | "nullable":
            result["schema"] = _unbounded(schema["schema"], handler)
        case "tuple":
            result["items_schema"] = [or_omitted(item) for item in schema["items_schema"]]
        case "dict":
            result["values_schema"] = or_omitted(schema["values_schema"])
        case "enum":
            word = functools.partial(_word, target["cls"])
            return core_schema.no_info_after_validator_function(word, core_schema.str_schema())
    return result


@functools.lru_cache(maxsize=256)
def _word(words: type[StrEnum], text: str) -> StrEnum:
    """Return the member of an enum. Another release's word has the enum's type, but is not listed in it."""
    with contextlib.suppress(ValueError):
        return words(text)
    unknown = str.__new__(words, text)
    unknown._name_ = unknown._value_ = text
    vars(unknown)["__reduce_ex__"] = lambda _: (_word, (words, text))  # pickle would look the word up
    return unknown


# ---- value types -----------------------------------------------------------------------------------------

LABEL_PATTERN = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"
SUBDOMAIN_PATTERN = r"^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"
LABEL_VALUE_PATTERN = r"^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$"
LABEL_KEY_PATTERN = r"^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$"
DIGEST_PATTERN = r"^sha256:[0-9a-f]{64}$"
SHA256_PATTERN = r"^[0-9a-f]{64}$"
FRACTION_PATTERN = r"^(0(\.[0-9]{1,9})?|1(\.0{1,9})?)$"
DECIMAL_PATTERN = r"^[0-9]{1,18}(\.[0-9]{1,18})?([eE][-+]?[0-9]{1,2})?$"
QUANTITY_PATTERN = r"^[0-9]{1,18}(\.[0-9]{1,9})?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$"
MODULE_PATTERN = r"^[A-Za-z_][A-Za-z0-9_]*(\.[A-Za-z_][A-Za-z0-9_]*)*:[A-Za-z_][A-Za-z0-9_]*$"
ABSOLUTE_PATH_PATTERN = r"^/[^\x00]*$"

# A description of each pattern for error messages. The API server can only show the pattern itself.
PATTERN_WORDS = {
    LABEL_PATTERN: "lower-case letters, digits and '-', beginning and ending with a letter or digit",
    SUBDOMAIN_PATTERN: "lower-case letters, digits, '-' and '.', beginning and ending with a letter or digit",
    LABEL_VALUE_PATTERN: "letters, digits, '-', '_' and '.', beginning and ending with a letter or digit",
    LABEL_KEY_PATTERN: "a label key such as region or example.org/region",
    DIGEST_PATTERN: "sha256: and 64 lower-case hexadecimal digits",
    SHA256_PATTERN: "64 lower-case hexadecimal digits",
    FRACTION_PATTERN: 'a decimal number from 0 to 1 such as "0.75"',
    DECIMAL_PATTERN: 'a decimal number of at least 0 such as "1.5"',
    QUANTITY_PATTERN: 'a quantity such as "500m", "2" or "4Gi"',
    MODULE_PATTERN: "module:attribute, for example hospitals.client_app:app",
    ABSOLUTE_PATH_PATTERN: "an absolute path such as /data",
}

PATTERN_HINTS: dict[str, Callable[[str], str]] = {}
"""For some patterns, a function that says what is wrong with a text, as the end of a sentence. It may return
an empty string.
"""

DnsLabel = Annotated[str, Field(min_length=1, max_length=63, pattern=LABEL_PATTERN)]
ObjectName = Annotated[str, Field(min_length=1, max_length=253, pattern=SUBDOMAIN_PATTERN)]
Digest = Annotated[str, Field(max_length=71, pattern=DIGEST_PATTERN)]
Sha256 = Annotated[str, Field(max_length=64, pattern=SHA256_PATTERN)]
Fraction = Annotated[str, Field(max_length=11, pattern=FRACTION_PATTERN)]
DecimalText = Annotated[str, Field(max_length=42, pattern=DECIMAL_PATTERN)]
Message = Annotated[str, Field(max_length=32768)]
Word = Annotated[str, Field(max_length=128)]
ShortText = Annotated[str, Field(max_length=256)]
MAXIMUM_URI_CHARACTERS = 2048
Uri = Annotated[str, Field(max_length=MAXIMUM_URI_CHARACTERS)]
Count = Annotated[int, Field(ge=0, le=2**31 - 1)]
BigCount = Annotated[int, Field(ge=0, le=2**62)]
NOT_OBSERVED = -1
"""The observedGeneration of an object that Hanse has not seen yet."""
ObservedGeneration = Annotated[int, Field(ge=NOT_OBSERVED, le=2**62)]
AbsolutePath = Annotated[str, Field(min_length=1, max_length=4096, pattern=ABSOLUTE_PATH_PATTERN)]

# The pattern of resource quantities in Kubernetes schemas. Quantities stay text here.
Quantity = Annotated[
    str,
    BeforeValidator(lambda value: str(value) if isinstance(value, int) else value),
    WithJsonSchema(
        {
            "x-kubernetes-int-or-string": True,
            "anyOf": [{"type": "integer"}, {"type": "string"}],
            "pattern": QUANTITY_PATTERN,
            "maxLength": 31,
        }
    ),
]
Quantities = Annotated[dict[str, Quantity], Field(max_length=32)]
MAXIMUM_LABELS = 64
MAXIMUM_LABEL_KEY_CHARACTERS = 317
MAXIMUM_LABEL_VALUE_CHARACTERS = 63
# A structural schema cannot limit the keys of a map. Code that passes labels on must check them with
# `is_label`.
Labels = Annotated[
    dict[str, Annotated[str, Field(max_length=MAXIMUM_LABEL_VALUE_CHARACTERS, pattern=LABEL_VALUE_PATTERN)]],
    Field(max_length=MAXIMUM_LABELS),
]

# A map of scalars that keep their types. A structural schema cannot express "string, number or boolean":
MAXIMUM_SCALAR_CHARACTERS = 4096

# int-or-string has no booleans, and `type` is not allowed inside anyOf. So values have no declared type and
# are kept as they are (preserve-unknown-fields). Two bounds of zero, which apply only to objects and lists,
# reject those. An API server still accepts {} and []; validation.py rejects them, and so does the hub. JSON
# has only one number type: kubectl turns 1.0 into 1. So readers of the map take types from the app's own
# config.
SCALAR_SCHEMA = {
    "x-kubernetes-preserve-unknown-fields": True,
    "maxLength": MAXIMUM_SCALAR_CHARACTERS,
    "maxItems": 0,
    "maxProperties": 0,
}
Scalar = bool | int | float | str
ScalarMap = Annotated[
    dict[str, Scalar],
    WithJsonSchema({"type": "object", "maxProperties": 256, "additionalProperties": SCALAR_SCHEMA}),
]

_SUFFIXES = {"": Decimal(1), "m": Decimal("0.001")}
_SUFFIXES |= {letter: Decimal(1000) ** (n + 1) for n, letter in enumerate("kMGTPE")}
_SUFFIXES |= {f"{letter}i": Decimal(1024) ** (n + 1) for n, letter in enumerate("KMGTPE")}


def is_label(key: str, value: str) -> bool:
    return (
        len(key) <= MAXIMUM_LABEL_KEY_CHARACTERS
        and len(value) <= MAXIMUM_LABEL_VALUE_CHARACTERS
        and re.fullmatch(LABEL_KEY_PATTERN, key) is not None
        and re.fullmatch(LABEL_VALUE_PATTERN, value) is not None
    )


def is_dns_label(text: str) -> bool:
    """Whether a text is a valid cluster name."""
    return len(text) <= 63 and re.fullmatch(LABEL_PATTERN, text) is not None


def quantity(text: str) -> Decimal:
    """Return a Kubernetes quantity ("500m", "2", "4Gi") as a number of cores or bytes.

    Raises: ValueError if the text is not a quantity.
    """
    number = text.rstrip("mkKMGTPEi")
    suffix = text[len(number) :]
    if suffix not in _SUFFIXES or not number.isascii() or not number.replace(".", "", 1).isdigit():
        raise ValueError(f"{text!r} is not a quantity such as 500m, 2 or 4Gi")
    return Decimal(number) * _SUFFIXES[suffix]


# ---- metadata, conditions, selectors -----------------------------------------------------------------------


class ObjectMeta(ApiModel):
    """The fields of Kubernetes' ObjectMeta that Hanse reads. Other fields are dropped."""

    model_config = ConfigDict(extra="ignore")

    name: str
    namespace: str | None = None
    labels: dict[str, str] = Field(default_factory=dict)
    annotations: dict[str, str] = Field(default_factory=dict)
    uid: str | None = None
    generation: int | None = None
    resource_version: str | None = None
    creation_timestamp: datetime | None = None
    deletion_timestamp: datetime | None = None
    finalizers: tuple[str, ...] = ()


class ConditionStatus(StrEnum):
    """The three values of a condition's status."""

    TRUE = "True"
    FALSE = "False"
    UNKNOWN = "Unknown"


class Condition(StatusModel):
    """One aspect of an object's state, like Kubernetes' metav1.Condition."""

    type: Annotated[
        Word, Field(min_length=1), Doc("is the type of the condition, in CamelCase.", Change.BY_HANSE)
    ]
    status: Annotated[ConditionStatus, Doc("is the status of the condition.", Change.BY_HANSE)]
    reason: Annotated[
        Word,
        Field(min_length=1),
        Doc("is a machine-readable CamelCase reason for the condition's status.", Change.BY_HANSE),
    ]
    message: Annotated[
        Message, Doc("is a human-readable explanation that includes the next step.", Change.BY_HANSE)
    ] = ""
    last_transition_time: Annotated[
        datetime, Doc("is the last time that the condition's status changed.", Change.BY_HANSE)
    ]
    observed_generation: Annotated[
        BigCount | None, Doc("is the metadata.generation that the condition describes.", Change.BY_HANSE)
    ] = None


Conditions = Annotated[tuple[Condition, ...], Field(max_length=16)]
CONDITIONS = Doc(
    "are the object's conditions, one of each type.",
    Change.BY_HUB,
    {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["type"]},
)
AGENT_CONDITIONS = Doc(CONDITIONS.text, Change.BY_AGENT, CONDITIONS.extensions)


def keyed(text: str, change: Change, *keys: str) -> Doc:
    """Return the documentation of a list whose items are merged by these keys."""
    return Doc(text, change, {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": list(keys)})


def a_set(text: str, change: Change) -> Doc:
    """Return the documentation of a list of unique scalars."""
    return Doc(text, change, {"x-kubernetes-list-type": "set"})


def atomic(text: str, change: Change) -> Doc:
    """Return the documentation of a list that is replaced as a whole."""
    return Doc(text, change, {"x-kubernetes-list-type": "atomic"})


def timestamp(moment: datetime) -> str:
    """Format a time with a time zone as Kubernetes does: UTC, in whole seconds."""
    return moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


class SelectorOperator(StrEnum):
    """How an expression of a selector compares a label."""

    IN = "In"
    NOT_IN = "NotIn"
    EXISTS = "Exists"
    DOES_NOT_EXIST = "DoesNotExist"


MAXIMUM_SELECTOR_VALUES = 64
MAXIMUM_SELECTOR_EXPRESSIONS = 32


class SelectorExpression(ApiModel):
    """One requirement on a label, as in Kubernetes' label selectors."""

    CEL = (
        Rule(
            "self.operator in ['In', 'NotIn'] == (has(self.values) && self.values.size() > 0)",
            "In and NotIn need values; Exists and DoesNotExist take none",
            ".values",
        ),
    )

    key: Annotated[
        str,
        Field(min_length=1, max_length=MAXIMUM_LABEL_KEY_CHARACTERS, pattern=LABEL_KEY_PATTERN),
        Doc("is the label key that the requirement applies to.", Change.ANY_TIME),
    ]
    operator: Annotated[SelectorOperator, Doc("is the key's relationship to the values.", Change.ANY_TIME)]
    values: Annotated[
        tuple[Annotated[str, Field(max_length=63, pattern=LABEL_VALUE_PATTERN)], ...],
        Field(max_length=MAXIMUM_SELECTOR_VALUES),
        a_set("are the values to compare with.", Change.ANY_TIME),
    ] = ()


class LabelSelector(ApiModel):
    """Selects objects by their labels. An empty selector selects all."""

    match_labels: Annotated[Labels, Doc("is a map of labels that must all match.", Change.ANY_TIME)] = Field(
        default_factory=dict
    )
    match_expressions: Annotated[
        tuple[SelectorExpression, ...],
        Field(max_length=MAXIMUM_SELECTOR_EXPRESSIONS),
        atomic("are requirements that must all be met.", Change.ANY_TIME),
    ] = ()

    def matches(self, labels: Mapping[str, str]) -> bool:
        if any(labels.get(key) != value for key, value in self.match_labels.items()):
            return False
        return all(_holds(expression, labels) for expression in self.match_expressions)


def _holds(expression: SelectorExpression, labels: Mapping[str, str]) -> bool:
    match expression.operator:
        case SelectorOperator.IN:
            return labels.get(expression.key) in expression.values
        case SelectorOperator.NOT_IN:  # as in Kubernetes, an absent label matches NotIn
            return labels.get(expression.key) not in expression.values
        case SelectorOperator.EXISTS:
            return expression.key in labels
        case SelectorOperator.DOES_NOT_EXIST:
            return expression.key not in labels


# ---- resources ---------------------------------------------------------------------------------------------


class Column(NamedTuple):
    """One column of `kubectl get`. `json_path` starts at the object. `wide` shows it only with -o wide."""

    name: str
    json_path: str
    type: str = "string"
    wide: bool = False
    description: str = ""


class ResourceInfo(NamedTuple):
    """What the API server and kubectl need to know about a resource in addition to its schema."""

    kind: str
    plural: str
    short_names: tuple[str, ...]
    namespaced: bool
    columns: tuple[Column, ...]
    maximum_name_length: int = 63


class Resource(ApiModel):
    """One resource object. Subclasses add `spec`, `status` and `INFO`."""

    INFO: ClassVar[ResourceInfo]
    CHANGEABLE_IF: ClassVar[str] = ""
    """A CEL condition on `oldSelf`, the whole object. If it holds, every field may change."""
    CHANGEABLE_IN_WORDS: ClassVar[str] = ""
    """That condition for the descriptions of fields. It continues "unless"."""
    ADMISSION: ClassVar[tuple[Rule, ...]] = ()
    """Rules on the whole object that a CRD cannot contain, because their CEL cannot read maps of scalars. On
    a cluster they are in manifests/hub/base/admission.yaml.
    """
    PROTECTIONS: ClassVar[tuple[str, ...]] = ()
    """Fields of the spec that protect data. In them, a key without a value is an error, and never stands for
    the absent key. The schema marks them as nullable, so that an API server keeps the null for the agent.
    """

    api_version: str = API_VERSION
    kind: str
    metadata: ObjectMeta

    @property
    def name(self) -> str:
        return self.metadata.name

    @property
    def namespace(self) -> str | None:
        """The object's namespace; None for cluster-wide resources."""
        return self.metadata.namespace

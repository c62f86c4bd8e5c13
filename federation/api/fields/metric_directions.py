"""Decides whether the highest or the lowest value of a metric is the best. Pure.

A manifest can state the direction. Otherwise the words of the metric's name decide, by the conventions of
scikit-learn and torchmetrics:

1. The name is split into words: `val/BinaryF1Score` has val, binary, f, 1 and score.
2. The longest sequences of words that are known terms are found, so `d2_log_loss_score` is no loss.
3. `neg` before an error makes it a score, and before a likelihood it makes a loss.
4. The name is unknown if it has no term, terms of both directions, or a word such as `std`.

Whoever ranks by a direction that is not stated prints `Direction.sentence`.
"""

from __future__ import annotations

import dataclasses
import functools
import re
from collections.abc import Iterator, Sequence
from enum import StrEnum
from typing import Final

from federation.api.training import MetricMode


def _terms(text: str) -> frozenset[str]:
    return frozenset(term.replace("_", "") for term in text.split())


_LIKELIHOODS: Final = _terms("likelihood log_likelihood loglik log_prob elbo")
_HIGHER: Final = _LIKELIHOODS | _terms(
    """
    accuracy acc bacc precision recall sensitivity specificity auc auroc auprc aupr aucpr roc_auc pr_auc
    f1 f2 fbeta f_score f_measure ap map mcc kappa youden ppv npv tpr tnr exact_match hit_rate
    positive_predictive_value negative_predictive_value true_positive_rate true_negative_rate
    positive_likelihood_ratio critical_success_index
    r2 r_squared explained_variance d2 d2_absolute_error d2_brier d2_log_loss d2_pinball d2_tweedie
    corr corrcoef correlation pearson pearsonr spearman spearmanr kendall concordance c_index similarity
    iou miou intersection_over_union jaccard dice panoptic_quality distance_intersection_over_union
    ndcg dcg discounted_cumulative_gain mrr reciprocal_rank
    mutual_info mutual_information nmi ari rand_index silhouette homogeneity completeness v_measure
    calinski_harabasz fowlkes_mallows dunn_index
    bleu sacrebleu chrf rouge meteor word_info_preserved
    psnr ssim multi_scale_structural_similarity image_quality speech_quality fidelity intelligibility
    snr sdr signal_noise_ratio signal_distortion_ratio scale_invariant_signal pesq stoi reward
    """
)
_LOWER: Final = _terms(
    """
    loss logloss mlogloss cost error err merror deviance divergence entropy cross_entropy crossentropy bce nll
    mse rmse nrmse msle rmsle mae medae mape smape wmape mase pinball hinge crps ranked_probability_score
    brier ece misclassification fpr fnr fdr false_positive_rate false_negative_rate false_discovery_rate
    fall_out negative_likelihood_ratio
    perplexity ppl wer cer edit_rate word_info_lost
    distance hamming hausdorff hd95 kl kld fid lpips learned_perceptual_image_patch_similarity
    deep_image_structure_and_texture_similarity distortion_index spectral_angle disparity
    davies_bouldin inertia aic bic regret
    """
)
_STATISTICS: Final = _terms(
    """
    std stdev stddev sd var variance gap diff difference delta change drop gain reduction improvement
    count num weight scale threshold minus inverse
    """
)
"""`loss_reduction` and `accuracy_std` are about a metric, and need not have its direction."""
_NEGATIONS: Final = _terms("neg negative negated")
_QUALIFIERS: Final = _terms(
    "mean median max root squared absolute percentage log gamma poisson tweedie normalized weighted"
)
"""These may come between `neg` and its term. `neg_sampling_loss` is no negated loss."""
_NEGATABLE: Final = _QUALIFIERS | _LOWER | _LIKELIHOODS | {"score"}
_VOCABULARY: Final = _HIGHER | _LOWER | _STATISTICS | _NEGATIONS
_LONGEST_TERM_WORDS: Final = 6

_WORD: Final = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+|\d+")
_SPLIT_PREFIX: Final = re.compile(r"^(train|valid|val|test|eval|mean|avg)")


class Source(StrEnum):
    """How a direction is known."""

    STATED = "Stated"
    CONVENTION = "Convention"
    GUESS = "Guess"


@dataclasses.dataclass(frozen=True, slots=True)
class Direction:
    """Which value of a metric is the best, and how that is known."""

    metric: str
    mode: MetricMode
    source: Source

    @property
    def is_maximised(self) -> bool:
        return self.mode is MetricMode.MAX

    @property
    def is_known(self) -> bool:
        """Whether a value may be called better or worse than another."""
        return self.source is not Source.GUESS

    @property
    def is_unusual(self) -> bool:
        """Whether a manifest states the opposite of what the name says."""
        by_name = of(self.metric)
        return by_name.is_known and by_name.mode is not self.mode

    def sentence(self, field: str = "spec.model.keep") -> str:
        """Return the direction and its source, without a full stop. field: where a manifest states it."""
        claim = f"{'higher' if self.is_maximised else 'lower'} {self.metric} is better"
        if self.source is Source.CONVENTION:
            return f"Hanse assumes from the name that {claim}"
        if self.source is Source.GUESS:
            return f"Hanse does not know the metric {self.metric}, and guesses that {claim}"
        if self.is_unusual:
            return f"{field} says that {claim}, although the name says the opposite"
        return f"{field} says that {claim}"


@functools.lru_cache(maxsize=8192)  # a status ranks the same names in each round
def of(metric: str, stated: str | None = None) -> Direction:
    """Return the direction of a metric. stated: `Max` or `Min`, if a manifest has a mode for this metric."""
    if stated in tuple(MetricMode):
        return Direction(metric, MetricMode(str(stated)), Source.STATED)
    terms = terms_in(metric)
    modes = list(_modes(terms))
    if not modes:  # in scikit-learn, all else that is called a score is maximised
        is_score = "score" in terms and not (_STATISTICS | _NEGATIONS).intersection(terms)
        return Direction(metric, MetricMode.MAX, Source.CONVENTION if is_score else Source.GUESS)
    is_clear = None not in modes and (len(set(modes)) == 1 or terms[-1] == "loss")  # as `dice_loss`
    is_known = is_clear and not _STATISTICS.intersection(terms)
    return Direction(metric, modes[-1] or MetricMode.MAX, Source.CONVENTION if is_known else Source.GUESS)


def terms_in(metric: str) -> list[str]:
    """Return the words of a name in lower case. The words of a known term are joined, as in `rocauc`."""
    words = [_without_prefix(word.lower()) for word in _WORD.findall(metric)]
    terms, start = [], 0
    while start < len(words):
        ends = range(min(start + _LONGEST_TERM_WORDS, len(words)), start, -1)
        end = next((end for end in ends if "".join(words[start:end]) in _VOCABULARY), start + 1)
        terms.append("".join(words[start:end]))
        start = end
    return terms


def _without_prefix(word: str) -> str:
    """Return `loss` for `trainloss`."""
    rest = _SPLIT_PREFIX.sub("", word)
    return rest if rest in _VOCABULARY else word


def _modes(terms: Sequence[str]) -> Iterator[MetricMode | None]:
    """Yield the mode of each term that has one. Yield None before it if `neg` may mean a class."""
    is_negated = False
    for term in terms:
        if term in _NEGATIONS:
            is_negated = True
        elif is_negated and term not in _NEGATABLE:
            is_negated = False
            yield None
        if term in _HIGHER or term in _LOWER:
            yield MetricMode.MAX if (term in _HIGHER) != is_negated else MetricMode.MIN

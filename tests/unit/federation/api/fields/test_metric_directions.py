"""Which value of a metric is the best, and which metric ranks runs."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from federation.api.fields import metric_directions
from federation.models import app_metrics

# `sklearn.metrics.get_scorer_names()` of scikit-learn 1.9, without repeated averages. All are maximised.
SCORERS = """
    accuracy adjusted_mutual_info_score adjusted_rand_score average_precision balanced_accuracy
    completeness_score d2_absolute_error_score d2_brier_score d2_log_loss_score explained_variance f1 f1_macro
    fowlkes_mallows_score homogeneity_score jaccard jaccard_samples matthews_corrcoef mutual_info_score
    neg_brier_score neg_log_loss neg_max_error neg_mean_absolute_error neg_mean_absolute_percentage_error
    neg_mean_gamma_deviance neg_mean_poisson_deviance neg_mean_squared_error neg_mean_squared_log_error
    neg_median_absolute_error neg_negative_likelihood_ratio neg_root_mean_squared_error
    neg_root_mean_squared_log_error normalized_mutual_info_score positive_likelihood_ratio precision
    precision_micro r2 rand_score recall recall_weighted roc_auc roc_auc_ovo_weighted top_k_accuracy
    v_measure_score
"""
HIGHER = """
    MulticlassAUROC BinaryF1Score val/MeanIoU mIoU mAP map_50 CohenKappa ScaleInvariantSignalNoiseRatio
    DistanceIntersectionOverUnion rougeL_fmeasure ndcg@10 top5acc valacc log_likelihood c-index
    negative_predictive_value test_neg_log_loss recall_neg glossary_accuracy d2_pinball_score
"""
LOWER = """
    loss Train.loss trainloss dice_loss RMSE mean_gamma_deviance brier_score_loss davies_bouldin_score
    TweedieDevianceScore BinaryCalibrationError HammingDistance KLDivergence Perplexity WordErrorRate
    LearnedPerceptualImagePatchSimilarity RetrievalFallOut neg_log_likelihood false_negative_rate hd95
"""
UNKNOWN = """
    total vaccinated glaucoma terror_level lossless accuracy_std loss_reduction one_minus_auc hearing_loss_auc
    neg_recall neg_sampling_loss score_gap num_errors 損失
"""


@pytest.mark.parametrize(
    ("names", "mode"), [(SCORERS, "Max"), (HIGHER, "Max"), (LOWER, "Min"), (UNKNOWN, None)]
)
def test_the_words_of_a_name_decide(names: str, mode: str | None) -> None:
    directions = map(metric_directions.of, names.split())
    modes = {direction.metric: direction.mode if direction.is_known else None for direction in directions}
    assert modes == dict.fromkeys(names.split(), mode)


def test_an_error_of_scikit_learn_is_minimised_without_its_prefix() -> None:
    errors = [name.removeprefix("neg_") for name in SCORERS.split() if name.startswith("neg_")]
    assert {metric_directions.of(name).mode for name in errors} == {"Min"}


@given(st.text(), st.sampled_from(["Max", "Min"]))
def test_a_stated_mode_always_holds(name: str, mode: str) -> None:
    direction = metric_directions.of(name, mode)
    assert (direction.mode, direction.is_known) == (mode, True)
    assert direction.sentence().startswith("spec.model.keep says")


def test_a_stated_mode_against_the_name_is_pointed_out() -> None:
    assert "the name says the opposite" in metric_directions.of("loss", "Max").sentence()
    assert "opposite" not in metric_directions.of("dose", "Min").sentence()


@pytest.mark.parametrize(
    ("names", "main"),
    [("epochs rmse", "rmse"), ("vaccinated loss", "loss"), ("accuracy_std val_loss", "val_loss")],
)
def test_runs_are_ranked_by_a_metric_with_a_known_direction(names: str, main: str) -> None:
    assert app_metrics.main(names.split()) == main

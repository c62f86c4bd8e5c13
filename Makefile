# One way to do each thing. Every target sets up what it needs, in environments beside this file, from the locks in
# requirements/; the second time that costs a tenth of a second. Needs: make, and Python 3.11 to 3.14.
SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory
.PHONY: help simulate images install test test-all test-fast test-torch lint generate docs pictures flower-examples promises bench chaos sequences mutants fuzz lock clean
.PHONY: test-slow test-conformance test-machine test-kubernetes lanes lint-alone docs-alone real-tables real-models
.PHONY: test-lowest test-newest-flower full-environments torch-environment
.PHONY: release-check dist dist-notes dist-wheel dist-site dist-manifests dist-charts dist-images test-dist push-images push-charts sign

# Python keeps what it has compiled, whatever the shell says: a process that finds nothing compiled takes three times as
# long to start.
unexport PYTHONDONTWRITEBYTECODE

PYTHON ?= python3
ARGS ?=
REGISTRY ?=
BIN := .venv/bin
PYTEST := $(BIN)/python -m pytest
ENVIRONMENT := $(PYTHON) tools/environment.py
# The lanes that one call of make names run at the same time, because the tests on clusters mostly wait.
LANES := $(filter test test-slow test-conformance test-machine test-kubernetes,$(MAKECMDGOALS))
# Named together with a lane, these run beside its tests. mypy alone would leave a core idle for minutes.
CHECKS := $(if $(LANES),$(filter lint docs,$(MAKECMDGOALS)))
# 0 leaves the clusters out of test-kubernetes. Its tests on API servers still run.
CLUSTERS ?=
# Some parts of release-check or test-all, such as labs-1. docs/contribute/testing.md lists them.
PART ?=
SEQUENCES ?= 2000
FAST := $(wildcard tests/unit tests/contract tests/golden tests/loopback tests/scenarios)

help:  ## list the targets
	@echo "Hanse trains one model over data that stays in many Kubernetes clusters. Start with:  make simulate"
	@echo
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/^([a-z-]+):.*## /\1|/' | \
		while IFS='|' read -r name text; do printf '  make %-16s %s\n' "$$name" "$$text"; done
	@echo
	@echo "  PYTHON=python3.12 chooses another Python. ARGS='...' adds arguments to the command that make runs."

simulate:  ## run the example, four hospitals, on this machine (ARGS='--edges 6')
	@$(ENVIRONMENT) .venv base
	@$(BIN)/hanse simulate simulations/hospitals $(ARGS)

images:  ## build the images with Docker or Podman, and push them (REGISTRY=HOST/PATH)
	@$(ENVIRONMENT) .venv base
	@$(BIN)/python -m tools.container_images --registry '$(REGISTRY)' $(ARGS)

install:  ## install or upgrade a hub on your kubeconfig's cluster (REGISTRY=HOST/PATH ARGS='--node-port 30443')
	@$(ENVIRONMENT) .venv base
	@$(BIN)/hanse install --registry '$(REGISTRY)' $(ARGS)

test: lanes  ## run most tests; it needs no cluster, no root and no compiler

test-slow: lanes  ## run the tests marked slow, such as whole trainings with faults

test-conformance: lanes  ## compare Hanse with Flower, scikit-learn and statsmodels, and test the template study

test-machine: lanes  ## run the tests that need Linux as root: small disks, Chromium, bubblewrap, systemd

test-kubernetes: lanes  ## run the tests on real API servers and, as root, on real clusters

lanes:
	@$(ENVIRONMENT) .venv base dev
	@$(if $(filter-out test,$(LANES)),$(ENVIRONMENT) .venv-s3-server s3-server)
	@$(if $(filter test-conformance,$(LANES)),$(ENVIRONMENT) .venv-real-tables base real-tables)
	@$(BIN)/python tools/run_tests.py --lanes "$(LANES)" --checks "$(CHECKS)" --clusters "$(CLUSTERS)" $(ARGS)

full-environments:
	@$(ENVIRONMENT) .venv base dev mutants
	@$(ENVIRONMENT) .venv-s3-server s3-server
	@$(ENVIRONMENT) .venv-real-tables base real-tables
	@$(ENVIRONMENT) .venv-mlflow-server mlflow-server
	@$(ENVIRONMENT) .venv-model-clients model-clients

torch-environment:
	@$(ENVIRONMENT) .venv-torch torch lora xgboost real-models

RELEASE_CHECK = @$(BIN)/python -m tools.release_check $@ --registry '$(REGISTRY)' --part '$(PART)'

release-check: full-environments  ## run the parts that a release must pass (PART='kind-1 ci'; Debian as root)
	$(RELEASE_CHECK)

test-all: full-environments  ## run these parts on the newest Kubernetes, and the weekly tests
	$(RELEASE_CHECK)

test-fast:  ## run the unit, contract, golden, loopback and scenario tests, without the slow ones
	@$(ENVIRONMENT) .venv base dev
	$(PYTEST) -n auto --dist loadfile -m "not torch and not process and not slow and not controlplane and not machine and not full" $(ARGS) $(FAST)
	@echo "Skipped: the other tests that start processes or take long. To include them: make test test-slow"

test-torch: torch-environment  ## run the tests that need torch, in a separate environment (about 6 GB)
	.venv-torch/bin/python -m pytest -m "torch and not cluster" $(ARGS) tests

# These tests use most of the libraries: the commands, a simulation, a model server and the client of Kubernetes.
LIBRARY_TESTS := tests/unit/hanse/cli tests/unit/federation/api tests/unit/federation/flower tests/unit/test_flower_surface.py \
	tests/loopback/serving/test_model_server.py tests/loopback/agent/test_failing_connections.py
# numpy 1 may give a big-endian average the other byte order.
ONLY_WITH_THE_LOCK := test_an_average_is_flowers

test-lowest:  ## try the lowest versions that pyproject.toml allows (with Python 3.11)
	@$(ENVIRONMENT) .venv-lowest base dev
	.venv-lowest/bin/uv pip install --quiet --python .venv-lowest/bin/python --upgrade --resolution lowest-direct -r pyproject.toml
	.venv-lowest/bin/hanse --help > /dev/null
	.venv-lowest/bin/hanse simulate simulations/hospitals
	.venv-lowest/bin/python -m pytest -W default -k "not ($(ONLY_WITH_THE_LOCK))" -m "not torch and not slow and not controlplane and not full" $(ARGS) $(LIBRARY_TESTS)

test-newest-flower:  ## try the newest Flower, also beyond the cap in pyproject.toml
	@$(ENVIRONMENT) .venv-flower base dev
	.venv-flower/bin/uv pip install --python .venv-flower/bin/python --upgrade-package flwr flwr
	.venv-flower/bin/python -m pytest -m "not torch and not full" $(ARGS) tests/unit/test_flower_surface.py tests/unit/federation/flower
	.venv-flower/bin/hanse simulate simulations/hospitals
	@$(ENVIRONMENT) .venv base
	$(BIN)/python -m tools.newest_flower "$$(.venv-flower/bin/python -c 'import flwr; print(flwr.__version__)')"

lint: $(if $(CHECKS),lanes,lint-alone)  ## check style, size, types, import rules and generated files

lint-alone:
	@$(ENVIRONMENT) .venv base dev
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/python tools/style_rules.py
	$(BIN)/python tools/line_ceiling.py
	$(BIN)/mypy
	$(BIN)/mypy --platform darwin --cache-dir .mypy_cache/darwin -p coordinator -p edge_agent -p federation -p hanse
	$(BIN)/python tools/type_templates.py
	$(BIN)/lint-imports
	$(BIN)/deptry coordinator edge_agent federation hanse
	$(BIN)/python tools/generate.py --check

generate:  ## write the generated files again: gRPC stubs, CRDs, docs/reference, the packed example
	@$(ENVIRONMENT) .venv base dev
	$(BIN)/python tools/generate.py

docs: $(if $(CHECKS),lanes,docs-alone)  ## build the manual as a site in build/site, and check its links

docs-alone:
	@$(ENVIRONMENT) .venv-docs docs
	.venv-docs/bin/mkdocs build $(ARGS)

pictures: simulate  ## take the manual's pictures again
	@$(ENVIRONMENT) .venv base dev
	$(BIN)/python -m tests.pictures
	$(BIN)/python -m tests.report_picture
	@$(ENVIRONMENT) .venv-torch torch lora xgboost
	.venv-torch/bin/python -m tests.curve_picture

real-tables:  ## compare the templates with scikit-learn and statsmodels on public tables (ARGS='--seed 7')
	@$(ENVIRONMENT) .venv-real-tables base real-tables
	.venv-real-tables/bin/python -m tools.real_tables $(ARGS)
	@$(if $(ARGS),,$(MAKE) real-models ARGS=images)

real-models:  ## compare the templates text and images with transformers' Trainer and scikit-learn (ARGS=images)
	@$(ENVIRONMENT) .venv-torch torch lora real-models
	.venv-torch/bin/python -m tools.real_models $(ARGS)

flower-examples:  ## simulate Flower's examples (FLOWER=CLONE), or compare any projects with stock Flower (PROJECTS=DIR)
ifdef PROJECTS
	@$(ENVIRONMENT) .venv-projects base
	$(if $(PACKAGES),.venv-projects/bin/uv pip install --quiet --python .venv-projects/bin/python $(PACKAGES))
	.venv-projects/bin/python -m tests.flower_examples.compare $(PROJECTS) $(ARGS)
else
	@$(ENVIRONMENT) .venv base dev
	$(BIN)/python -m tests.flower_examples $(FLOWER) $(ARGS)
endif

promises:  ## list what Hanse promises its users, the tests that show it, and the lane that runs each
	@$(ENVIRONMENT) .venv base dev
	@$(BIN)/python -m tools.promises

bench:  ## measure Hanse, stock Flower and NVFLARE side by side, and write docs/reference/benchmarks.md
	@$(ENVIRONMENT) .venv-bench bench dev torch lora nvflare
	@$(ENVIRONMENT) .venv-pfl pfl
	@$(ENVIRONMENT) .venv-real-tables base real-tables
	.venv-bench/bin/python -m tests.bench $(ARGS)

chaos:  ## run small federations with random faults (ARGS='--seed 17 --runs 1'; 500 runs)
	@$(ENVIRONMENT) .venv base
	$(BIN)/python -m tests.chaos $(ARGS)

sequences:  ## try sequences of operations on the coordinator, with a virtual clock (SEQUENCES=2000)
	@$(ENVIRONMENT) .venv base dev
	HANSE_TEST_SEQUENCES=$(SEQUENCES) $(PYTEST) $(ARGS) tests/sequences

mutants:  ## plant small bugs, and check that tests catch them (ARGS='deletion', ARGS=FILE, ARGS=--changed)
	@$(ENVIRONMENT) .venv base dev mutants
	$(BIN)/python -m tools.mutants $(ARGS)

fuzz:  ## give changed inputs to each parser for ten minutes (ARGS='signatures --seconds 60')
	@$(ENVIRONMENT) .venv-fuzz base dev fuzz
	.venv-fuzz/bin/python -m tests.fuzz $(ARGS)

lock:  ## resolve the dependencies again into requirements/*.txt (ARGS='--upgrade')
	@$(ENVIRONMENT) .venv base dev
	tools/lock.sh $(BIN)/uv $(ARGS)

# The steps of .github/workflows/release.yaml. None needs Docker. Helm, crane and cosign come from PATH, or from
# conda-forge where micromamba is installed. Options: make dist-images ARGS=--help
RELEASE = @$(ENVIRONMENT) .venv base && $(BIN)/python -m tools.releasing $@ --registry '$(REGISTRY)' $(ARGS)

dist: dist-manifests dist-charts dist-notes dist-wheel dist-site dist-images  ## build a release in dist/ (REGISTRY=HOST/PATH)

dist-notes:  ## write this version's section of the changelog
	$(RELEASE)

dist-wheel:  ## build the wheel and the source archive
	$(RELEASE)

dist-site:  ## build the file that installs an edge on a machine with this architecture (needs micromamba)
	$(RELEASE)

dist-manifests:  ## write hub-install.yaml and edge-install.yaml
	$(RELEASE)

dist-charts:  ## pack the Helm charts
	$(RELEASE)

dist-images:  ## build the images for this machine's architecture, with SBOMs (on Debian)
	$(RELEASE)

test-dist:  ## install the files in dist/ on kind and on a machine, and train (Debian as root)
	@$(ENVIRONMENT) .venv base dev
	CI=true HANSE_TEST_DIST=$(CURDIR)/dist $(PYTEST) -s $(ARGS) tests/cluster/test_dist.py

push-images:  ## push the images in dist/ to REGISTRY, all architectures under one tag
	$(RELEASE)

push-charts:  ## push the charts in dist/ to REGISTRY/charts
	$(RELEASE)

sign:  ## sign what was pushed, the SBOMs and the files' checksums (ARGS='--key cosign.key')
	$(RELEASE)

clean:  ## remove the environments and caches
	rm -rf .venv .venv-lowest .venv-flower .venv-torch .venv-bench .venv-pfl .venv-docs .venv-fuzz .venv-real-tables .venv-projects .venv-s3-server .venv-mlflow-server .venv-model-clients .mypy_cache .pytest_cache .ruff_cache .hypothesis .import_linter_cache build dist *.egg-info

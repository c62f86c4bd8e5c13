# Trains as a step of Argo Workflows and hands the model to the next step. Each run creates a training of its own:
#   argo submit --from workflowtemplate/hospitals -p rounds=20
# The workflow's ServiceAccount must be allowed to get, list, watch and create federatedtrainings of hanse.dev.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: hospitals
  namespace: cardiology
spec:
  entrypoint: main
  podMetadata:
    # A service mesh's sidecar would keep the pod from finishing.
    labels:
      sidecar.istio.io/inject: "false"
      istio.io/dataplane-mode: none
    annotations:
      linkerd.io/inject: disabled
  arguments:
    parameters:
      - name: rounds
        value: "20"
  templates:
    - name: main
      steps:
        - - name: train
            template: train
        - - name: use
            template: use
            arguments:
              parameters:
                - name: model
                  value: "{{steps.train.outputs.parameters.model}}"
    - name: train
      resource:
        # Not `apply`: the conditions would hold at once for the result of an earlier training.
        action: create
        successCondition: status.phase == Completed
        failureCondition: status.phase in (Failed,Stopped)
        manifest: |
          apiVersion: hanse.dev/v1alpha1
          kind: FederatedTraining
          metadata:
            generateName: hospitals-
          spec:
            app:
              source:
                configMap:
                  name: hospitals-app
              runConfig:
                num-server-rounds: {{workflow.parameters.rounds}}
            dataset: heart-disease
            clusters:
              minimum: 3
            ttlSecondsAfterFinished: 604800
      outputs:
        parameters:
          - name: model
            valueFrom:
              jsonPath: "{.status.model.uri}"
    - name: use
      inputs:
        parameters:
          - name: model
      container:
        image: hanse/coordinator:0.14.0
        command: [echo, "{{inputs.parameters.model}}"]

# Made by `make generate`; change the models in federation/api instead.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: modelservices.hanse.dev
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
spec:
  group: hanse.dev
  names:
    kind: ModelService
    listKind: ModelServiceList
    plural: modelservices
    singular: modelservice
    shortNames:
      - ms
    categories:
      - hanse
  scope: Namespaced
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Ready
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].status
        - name: Reason
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].reason
        - name: Version
          type: string
          jsonPath: .status.versions
        - name: Replicas
          type: integer
          jsonPath: .status.replicas
        - name: URL
          type: string
          jsonPath: .status.url
          priority: 1
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          type: object
          description: ModelService serves the model of a FederatedTraining, on the hub's cluster and at edges.
          required:
            - spec
          properties:
            apiVersion:
              type: string
              description: apiVersion is hanse.dev/v1alpha1.
            kind:
              type: string
              description: kind is ModelService.
            metadata:
              type: object
              properties:
                name:
                  type: string
                  maxLength: 63
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
            spec:
              description: spec is the desired state of the service. Required. Can be updated at any time.
              properties:
                model:
                  description: model specifies the model to serve. Required. Can be updated at any time.
                  properties:
                    training:
                      description: training is the name of a FederatedTraining in the same namespace. Required.
                        Limited to 63 characters. Can be updated at any time.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    version:
                      description: version pins one of the training's models by the last part of its URL, such as
                        20. Set it to an earlier version to roll back. A version that rollout rejects is served
                        only while this field pins it. Defaults to the newest model of a completed training. Limited
                        to 19 characters. Can be updated at any time.
                      maxLength: 19
                      minLength: 1
                      pattern: ^[0-9]{1,9}(-[0-9]{1,9})?$
                      type: string
                    store:
                      description: store is the location of the model if its training has been deleted, such as
                        pvc://hanse-models, in the format of a training's spec.model.store. Only the hub serves
                        such a model. Limited to 1024 characters. Can be updated at any time.
                      maxLength: 1024
                      minLength: 6
                      pattern: ^[a-z][a-z0-9+.-]*://.+$
                      type: string
                    endpoint:
                      description: endpoint is the URL of the store's S3-compatible storage. Limited to 512 characters.
                        Can be updated at any time.
                      maxLength: 512
                      pattern: ^https?://[^\s/?#@]+/?$
                      type: string
                    credentials:
                      description: credentials references the Secret for the store. Can be updated at any time.
                      properties:
                        secretName:
                          description: secretName is the name of a Secret in the same namespace. Required. Limited
                            to 253 characters. Can be updated at any time.
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                      required:
                        - secretName
                      type: object
                  required:
                    - training
                  type: object
                  x-kubernetes-validations:
                    - fieldPath: .version
                      message: a store needs version
                      rule: '!has(self.store) || has(self.version)'
                    - fieldPath: .store
                      message: endpoint and credentials are for store
                      rule: has(self.store) || (!has(self.endpoint) && !has(self.credentials))
                hub:
                  description: hub specifies whether the model is served on the hub's cluster. Defaults to true.
                    Can be updated at any time.
                  default: true
                  type: boolean
                clusters:
                  description: 'clusters selects the edges that serve the model to their own users. Each needs the
                    training''s dataset, and an EdgePolicy rule with `serve: Allow`. An edge applies rollout to
                    a newer model using metrics from its own data. The steps, tls and allowedNamespaces fields do
                    not apply to edges. If unset, no edge serves the model. Can be updated at any time.'
                  properties:
                    selector:
                      description: selector is a label selector over EdgeClusters. An empty selector matches all
                        of them. Every cluster also has the `hanse.dev/cluster` label, whose value is its name.
                        Can be updated at any time.
                      properties:
                        matchLabels:
                          description: matchLabels is a map of labels that must all match. Limited to 64 entries.
                            Can be updated at any time.
                          additionalProperties:
                            maxLength: 63
                            pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                            type: string
                          maxProperties: 64
                          type: object
                        matchExpressions:
                          description: matchExpressions are requirements that must all be met. Limited to 32 items.
                            Can be updated at any time.
                          items:
                            properties:
                              key:
                                description: key is the label key that the requirement applies to. Required. Limited
                                  to 317 characters. Can be updated at any time.
                                maxLength: 317
                                minLength: 1
                                pattern: ^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$
                                type: string
                              operator:
                                description: 'operator is the key''s relationship to the values. Possible values:
                                  In, NotIn, Exists, DoesNotExist. Required. Can be updated at any time.'
                                enum:
                                  - In
                                  - NotIn
                                  - Exists
                                  - DoesNotExist
                                type: string
                              values:
                                description: values are the values to compare with. Limited to 64 items. Can be
                                  updated at any time.
                                items:
                                  maxLength: 63
                                  pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                                  type: string
                                maxItems: 64
                                type: array
                                x-kubernetes-list-type: set
                            required:
                              - key
                              - operator
                            type: object
                            x-kubernetes-validations:
                              - fieldPath: .values
                                message: In and NotIn need values; Exists and DoesNotExist take none
                                rule: self.operator in ['In', 'NotIn'] == (has(self.values) && self.values.size()
                                  > 0)
                          maxItems: 32
                          type: array
                          x-kubernetes-list-type: atomic
                      type: object
                      default: {}
                  type: object
                rollout:
                  description: rollout specifies when a newer model replaces the older one. If unset, it always
                    does. Can be updated at any time.
                  properties:
                    metric:
                      description: metric is the name of the app's evaluation metric by which models are compared.
                        Clusters measure it on their own data. Required. Limited to 128 characters. Can be updated
                        at any time.
                      maxLength: 128
                      minLength: 1
                      type: string
                    mode:
                      description: 'mode specifies whether larger or smaller values are better. If unset, it is
                        taken from the training''s spec.model.keep if that uses the same metric, and is otherwise
                        inferred from the metric''s name. Possible values: Max, Min. Can be updated at any time.'
                      enum:
                        - Max
                        - Min
                      type: string
                    maximumLoss:
                      description: 'maximumLoss is how much worse the newer model may be, as a decimal number. Each
                        model is compared only with the one before it, so such losses add up: 0.01 allows a loss
                        of 0.3 in 30 nights. Defaults to "0". Limited to 42 characters. Can be updated at any time.'
                      default: '0'
                      maxLength: 42
                      pattern: ^[0-9]{1,18}(\.[0-9]{1,18})?([eE][-+]?[0-9]{1,2})?$
                      type: string
                  required:
                    - metric
                  type: object
                replicas:
                  description: replicas configures the number of pods and their autoscaling. Can be updated at any
                    time.
                  properties:
                    minimum:
                      description: minimum is the minimum number of pods. With one, a failed node interrupts the
                        service. Defaults to 1. Must be between 1 and 1000. Can be updated at any time.
                      default: 1
                      maximum: 1000
                      minimum: 1
                      type: integer
                      format: int32
                    maximum:
                      description: maximum is the maximum number of pods. Defaults to minimum, which disables autoscaling.
                        Must be between 1 and 1000. Can be updated at any time.
                      maximum: 1000
                      minimum: 1
                      type: integer
                      format: int32
                    cpuUtilization:
                      description: cpuUtilization is the CPU utilization, as a percentage of resources.requests.cpu,
                        above which pods are added. It requires metrics-server on the cluster. Defaults to 70. Must
                        be between 1 and 1000. Can be updated at any time.
                      default: 70
                      maximum: 1000
                      minimum: 1
                      type: integer
                      format: int32
                  type: object
                  x-kubernetes-validations:
                    - fieldPath: .maximum
                      message: maximum must not be smaller than minimum
                      rule: '!has(self.maximum) || self.maximum >= self.minimum'
                  default:
                    minimum: 1
                    cpuUtilization: 70
                resources:
                  description: resources are the compute resources of each pod. Defaults to small amounts. Can be
                    updated at any time.
                  properties:
                    requests:
                      description: requests are the compute resources that the scheduler reserves, such as cpu and
                        memory. Limited to 32 entries. Updates apply to processes that start afterwards.
                      additionalProperties:
                        anyOf:
                          - type: integer
                          - type: string
                        maxLength: 31
                        pattern: ^[0-9]{1,18}(\.[0-9]{1,9})?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                        x-kubernetes-int-or-string: true
                      maxProperties: 32
                      type: object
                    limits:
                      description: limits are the maximum compute resources that the process may use, such as cpu
                        and memory. Limited to 32 entries. Updates apply to processes that start afterwards.
                      additionalProperties:
                        anyOf:
                          - type: integer
                          - type: string
                        maxLength: 31
                        pattern: ^[0-9]{1,18}(\.[0-9]{1,9})?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                        x-kubernetes-int-or-string: true
                      maxProperties: 32
                      type: object
                  type: object
                  default: {}
                image:
                  description: image is the container image, which must contain the app's packages. The hub administrator
                    decides which images are allowed. Defaults to the image of the training's aggregator. Limited
                    to 1024 characters. Can be updated at any time.
                  maxLength: 1024
                  minLength: 1
                  type: string
                predictor:
                  description: predictor is the app's function that handles inference requests, as module:function.
                    It is required for an app that is installed in the image. Defaults to the function that the
                    app's pyproject.toml specifies. Limited to 256 characters. Can be updated at any time.
                  maxLength: 256
                  minLength: 3
                  pattern: ^[A-Za-z_][A-Za-z0-9_]*(\.[A-Za-z_][A-Za-z0-9_]*)*:[A-Za-z_][A-Za-z0-9_]*$
                  type: string
                steps:
                  description: steps specifies servers that run before and after the model, for example to extract
                    features. Can be updated at any time.
                  properties:
                    before:
                      description: before receives the caller's inputs, and produces the model's inputs. Can be
                        updated at any time.
                      properties:
                        image:
                          description: image is the container image, which must listen on port 8080 and serve a
                            model named `before` or `after`. The hub administrator decides which images are allowed.
                            Required. Limited to 1024 characters. Can be updated at any time.
                          maxLength: 1024
                          minLength: 1
                          type: string
                        replicas:
                          description: replicas configures the number of pods and their autoscaling. Can be updated
                            at any time.
                          properties:
                            minimum:
                              description: minimum is the minimum number of pods. With one, a failed node interrupts
                                the service. Defaults to 1. Must be between 1 and 1000. Can be updated at any time.
                              default: 1
                              maximum: 1000
                              minimum: 1
                              type: integer
                              format: int32
                            maximum:
                              description: maximum is the maximum number of pods. Defaults to minimum, which disables
                                autoscaling. Must be between 1 and 1000. Can be updated at any time.
                              maximum: 1000
                              minimum: 1
                              type: integer
                              format: int32
                            cpuUtilization:
                              description: cpuUtilization is the CPU utilization, as a percentage of resources.requests.cpu,
                                above which pods are added. It requires metrics-server on the cluster. Defaults
                                to 70. Must be between 1 and 1000. Can be updated at any time.
                              default: 70
                              maximum: 1000
                              minimum: 1
                              type: integer
                              format: int32
                          type: object
                          x-kubernetes-validations:
                            - fieldPath: .maximum
                              message: maximum must not be smaller than minimum
                              rule: '!has(self.maximum) || self.maximum >= self.minimum'
                          default:
                            minimum: 1
                            cpuUtilization: 70
                        resources:
                          description: resources are the compute resources of each pod. Defaults to small amounts.
                            Can be updated at any time.
                          properties:
                            requests:
                              description: requests are the compute resources that the scheduler reserves, such
                                as cpu and memory. Limited to 32 entries. Updates apply to processes that start
                                afterwards.
                              additionalProperties:
                                anyOf:
                                  - type: integer
                                  - type: string
                                maxLength: 31
                                pattern: ^[0-9]{1,18}(\.[0-9]{1,9})?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                                x-kubernetes-int-or-string: true
                              maxProperties: 32
                              type: object
                            limits:
                              description: limits are the maximum compute resources that the process may use, such
                                as cpu and memory. Limited to 32 entries. Updates apply to processes that start
                                afterwards.
                              additionalProperties:
                                anyOf:
                                  - type: integer
                                  - type: string
                                maxLength: 31
                                pattern: ^[0-9]{1,18}(\.[0-9]{1,9})?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                                x-kubernetes-int-or-string: true
                              maxProperties: 32
                              type: object
                          type: object
                          default: {}
                      required:
                        - image
                      type: object
                    after:
                      description: after receives the model's outputs, and produces the response to the caller.
                        Can be updated at any time.
                      properties:
                        image:
                          description: image is the container image, which must listen on port 8080 and serve a
                            model named `before` or `after`. The hub administrator decides which images are allowed.
                            Required. Limited to 1024 characters. Can be updated at any time.
                          maxLength: 1024
                          minLength: 1
                          type: string
                        replicas:
                          description: replicas configures the number of pods and their autoscaling. Can be updated
                            at any time.
                          properties:
                            minimum:
                              description: minimum is the minimum number of pods. With one, a failed node interrupts
                                the service. Defaults to 1. Must be between 1 and 1000. Can be updated at any time.
                              default: 1
                              maximum: 1000
                              minimum: 1
                              type: integer
                              format: int32
                            maximum:
                              description: maximum is the maximum number of pods. Defaults to minimum, which disables
                                autoscaling. Must be between 1 and 1000. Can be updated at any time.
                              maximum: 1000
                              minimum: 1
                              type: integer
                              format: int32
                            cpuUtilization:
                              description: cpuUtilization is the CPU utilization, as a percentage of resources.requests.cpu,
                                above which pods are added. It requires metrics-server on the cluster. Defaults
                                to 70. Must be between 1 and 1000. Can be updated at any time.
                              default: 70
                              maximum: 1000
                              minimum: 1
                              type: integer
                              format: int32
                          type: object
                          x-kubernetes-validations:
                            - fieldPath: .maximum
                              message: maximum must not be smaller than minimum
                              rule: '!has(self.maximum) || self.maximum >= self.minimum'
                          default:
                            minimum: 1
                            cpuUtilization: 70
                        resources:
                          description: resources are the compute resources of each pod. Defaults to small amounts.
                            Can be updated at any time.
                          properties:
                            requests:
                              description: requests are the compute resources that the scheduler reserves, such
                                as cpu and memory. Limited to 32 entries. Updates apply to processes that start
                                afterwards.
                              additionalProperties:
                                anyOf:
                                  - type: integer
                                  - type: string
                                maxLength: 31
                                pattern: ^[0-9]{1,18}(\.[0-9]{1,9})?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                                x-kubernetes-int-or-string: true
                              maxProperties: 32
                              type: object
                            limits:
                              description: limits are the maximum compute resources that the process may use, such
                                as cpu and memory. Limited to 32 entries. Updates apply to processes that start
                                afterwards.
                              additionalProperties:
                                anyOf:
                                  - type: integer
                                  - type: string
                                maxLength: 31
                                pattern: ^[0-9]{1,18}(\.[0-9]{1,9})?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                                x-kubernetes-int-or-string: true
                              maxProperties: 32
                              type: object
                          type: object
                          default: {}
                      required:
                        - image
                      type: object
                  type: object
                  default: {}
                tls:
                  description: tls makes the pods use mutual TLS (mTLS), so that callers need a client certificate.
                    If unset, they use HTTP. Can be updated at any time.
                  properties:
                    secretName:
                      description: secretName is the name of a Secret with tls.crt, tls.key and ca.crt, such as
                        cert-manager creates. Callers need a certificate that is signed by ca.crt. Required. Limited
                        to 253 characters. Can be updated at any time.
                      maxLength: 253
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                      type: string
                  required:
                    - secretName
                  type: object
                allowedNamespaces:
                  description: allowedNamespaces are additional namespaces whose pods may send requests, such as
                    those of Prometheus or an ingress controller. Use * to allow all. Limited to 64 items. Can be
                    updated at any time.
                  items:
                    maxLength: 63
                    minLength: 1
                    pattern: ^(\*|[a-z0-9]([-a-z0-9]*[a-z0-9])?)$
                    type: string
                  maxItems: 64
                  type: array
                  x-kubernetes-list-type: set
              required:
                - model
              type: object
              x-kubernetes-validations:
                - fieldPath: .hub
                  message: without pods at the hub, clusters must be set
                  rule: self.hub || has(self.clusters)
            status:
              description: status is the most recently observed state of the service. Populated by the hub.
              properties:
                observedGeneration:
                  description: observedGeneration is the metadata.generation that this status describes, or -1 before
                    the first one is processed. Populated by the hub.
                  maximum: 4611686018427387904
                  minimum: -1
                  type: integer
                  format: int64
                conditions:
                  description: conditions are the object's conditions, one of each type. Populated by the hub.
                  items:
                    properties:
                      type:
                        description: type is the type of the condition, in CamelCase. Populated by Hanse.
                        maxLength: 128
                        minLength: 1
                        type: string
                      status:
                        description: 'status is the status of the condition. Possible values: True, False, Unknown.
                          Populated by Hanse.'
                        enum:
                          - 'True'
                          - 'False'
                          - Unknown
                        type: string
                      reason:
                        description: reason is a machine-readable CamelCase reason for the condition's status. Populated
                          by Hanse.
                        maxLength: 128
                        minLength: 1
                        type: string
                      message:
                        description: message is a human-readable explanation that includes the next step. Populated
                          by Hanse.
                        maxLength: 32768
                        type: string
                      lastTransitionTime:
                        description: lastTransitionTime is the last time that the condition's status changed. Populated
                          by Hanse.
                        format: date-time
                        type: string
                      observedGeneration:
                        description: observedGeneration is the metadata.generation that the condition describes.
                          Populated by Hanse.
                        maximum: 4611686018427387904
                        minimum: 0
                        type: integer
                        format: int64
                    required:
                      - type
                      - status
                      - reason
                      - lastTransitionTime
                    type: object
                  maxItems: 16
                  type: array
                  x-kubernetes-list-map-keys:
                    - type
                  x-kubernetes-list-type: map
                model:
                  description: model is the model that the pods are serving or loading. Populated by the hub.
                  properties:
                    training:
                      description: training is the training that produced the model. Populated by the hub.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    version:
                      description: version is the version of the model. Populated by the hub.
                      maxLength: 19
                      minLength: 1
                      pattern: ^[0-9]{1,9}(-[0-9]{1,9})?$
                      type: string
                    uri:
                      description: uri is the location of the stored model. Populated by the hub.
                      maxLength: 2048
                      type: string
                    endpoint:
                      description: endpoint is the URL of S3-compatible storage. Populated by the hub.
                      maxLength: 512
                      type: string
                    secretName:
                      description: secretName is the name of the Secret with the store's credentials. Populated
                        by the hub.
                      maxLength: 253
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                      type: string
                    image:
                      description: image is the image of the training's aggregator. Populated by the hub.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    clientImage:
                      description: clientImage is the image of the training's clients. Populated by the hub.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    dataset:
                      description: dataset is the dataset of the training. Populated by the hub.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    appDigest:
                      description: appDigest is the SHA-256 of the training's packed app. Populated by the hub.
                      maxLength: 71
                      pattern: ^sha256:[0-9a-f]{64}$
                      type: string
                    packageClaim:
                      description: packageClaim is the PVC with the app's wheels and files, if it has any. Populated
                        by the hub.
                      maxLength: 256
                      type: string
                    metrics:
                      description: metrics are the model's evaluation metrics by name, as decimal numbers. Populated
                        by the hub.
                      additionalProperties:
                        maxLength: 32
                        type: string
                      maxProperties: 64
                      type: object
                  required:
                    - training
                    - version
                    - uri
                  type: object
                hubVersion:
                  description: hubVersion is the version of the hub's ready pods. It is absent if none is ready.
                    Populated by the hub.
                  maxLength: 19
                  minLength: 1
                  pattern: ^[0-9]{1,9}(-[0-9]{1,9})?$
                  type: string
                hubModels:
                  description: hubModels are the models that the hub's pods are serving or loading, as TRAINING.VERSION.
                    Populated by the hub.
                  items:
                    maxLength: 83
                    type: string
                  maxItems: 32
                  type: array
                  x-kubernetes-list-type: atomic
                beforePin:
                  description: beforePin is the model from which rollout continues when spec.model.version is removed.
                    Populated by the hub.
                  properties:
                    training:
                      description: training is the training that produced the model. Populated by the hub.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    version:
                      description: version is the version of the model. Populated by the hub.
                      maxLength: 19
                      minLength: 1
                      pattern: ^[0-9]{1,9}(-[0-9]{1,9})?$
                      type: string
                    uri:
                      description: uri is the location of the stored model. Populated by the hub.
                      maxLength: 2048
                      type: string
                    endpoint:
                      description: endpoint is the URL of S3-compatible storage. Populated by the hub.
                      maxLength: 512
                      type: string
                    secretName:
                      description: secretName is the name of the Secret with the store's credentials. Populated
                        by the hub.
                      maxLength: 253
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                      type: string
                    image:
                      description: image is the image of the training's aggregator. Populated by the hub.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    clientImage:
                      description: clientImage is the image of the training's clients. Populated by the hub.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    dataset:
                      description: dataset is the dataset of the training. Populated by the hub.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    appDigest:
                      description: appDigest is the SHA-256 of the training's packed app. Populated by the hub.
                      maxLength: 71
                      pattern: ^sha256:[0-9a-f]{64}$
                      type: string
                    packageClaim:
                      description: packageClaim is the PVC with the app's wheels and files, if it has any. Populated
                        by the hub.
                      maxLength: 256
                      type: string
                    metrics:
                      description: metrics are the model's evaluation metrics by name, as decimal numbers. Populated
                        by the hub.
                      additionalProperties:
                        maxLength: 32
                        type: string
                      maxProperties: 64
                      type: object
                  required:
                    - training
                    - version
                    - uri
                  type: object
                url:
                  description: url is the address of the service within the cluster. Populated by the hub.
                  maxLength: 2048
                  type: string
                replicas:
                  description: replicas is the number of pods that are serving on the hub's cluster. Populated by
                    the hub.
                  maximum: 2147483647
                  minimum: 0
                  type: integer
                  format: int32
                offered:
                  description: offered is the model that edges are asked to serve once they have caught up. Populated
                    by the hub.
                  properties:
                    training:
                      description: training is the training that produced the model. Populated by the hub.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    version:
                      description: version is the version of the model. Populated by the hub.
                      maxLength: 19
                      minLength: 1
                      pattern: ^[0-9]{1,9}(-[0-9]{1,9})?$
                      type: string
                    uri:
                      description: uri is the location of the stored model. Populated by the hub.
                      maxLength: 2048
                      type: string
                    endpoint:
                      description: endpoint is the URL of S3-compatible storage. Populated by the hub.
                      maxLength: 512
                      type: string
                    secretName:
                      description: secretName is the name of the Secret with the store's credentials. Populated
                        by the hub.
                      maxLength: 253
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                      type: string
                    image:
                      description: image is the image of the training's aggregator. Populated by the hub.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    clientImage:
                      description: clientImage is the image of the training's clients. Populated by the hub.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    dataset:
                      description: dataset is the dataset of the training. Populated by the hub.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    appDigest:
                      description: appDigest is the SHA-256 of the training's packed app. Populated by the hub.
                      maxLength: 71
                      pattern: ^sha256:[0-9a-f]{64}$
                      type: string
                    packageClaim:
                      description: packageClaim is the PVC with the app's wheels and files, if it has any. Populated
                        by the hub.
                      maxLength: 256
                      type: string
                    metrics:
                      description: metrics are the model's evaluation metrics by name, as decimal numbers. Populated
                        by the hub.
                      additionalProperties:
                        maxLength: 32
                        type: string
                      maxProperties: 64
                      type: object
                  required:
                    - training
                    - version
                    - uri
                  type: object
                trial:
                  description: trial is a newer model that has failed the hub's comparison of stored metrics. Edges
                    compare it on their current data, and it is served only if the federation accepts it. Populated
                    by the hub.
                  properties:
                    training:
                      description: training is the training that produced the model. Populated by the hub.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    version:
                      description: version is the version of the model. Populated by the hub.
                      maxLength: 19
                      minLength: 1
                      pattern: ^[0-9]{1,9}(-[0-9]{1,9})?$
                      type: string
                    uri:
                      description: uri is the location of the stored model. Populated by the hub.
                      maxLength: 2048
                      type: string
                    endpoint:
                      description: endpoint is the URL of S3-compatible storage. Populated by the hub.
                      maxLength: 512
                      type: string
                    secretName:
                      description: secretName is the name of the Secret with the store's credentials. Populated
                        by the hub.
                      maxLength: 253
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                      type: string
                    image:
                      description: image is the image of the training's aggregator. Populated by the hub.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    clientImage:
                      description: clientImage is the image of the training's clients. Populated by the hub.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    dataset:
                      description: dataset is the dataset of the training. Populated by the hub.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    appDigest:
                      description: appDigest is the SHA-256 of the training's packed app. Populated by the hub.
                      maxLength: 71
                      pattern: ^sha256:[0-9a-f]{64}$
                      type: string
                    packageClaim:
                      description: packageClaim is the PVC with the app's wheels and files, if it has any. Populated
                        by the hub.
                      maxLength: 256
                      type: string
                    metrics:
                      description: metrics are the model's evaluation metrics by name, as decimal numbers. Populated
                        by the hub.
                      additionalProperties:
                        maxLength: 32
                        type: string
                      maxProperties: 64
                      type: object
                  required:
                    - training
                    - version
                    - uri
                  type: object
                accepted:
                  description: accepted is the last model that has won the edges' vote and was served by a pod,
                    or that has passed rollout at the hub if no edge has had a model. With rollout, the hub's pods
                    serve it, and a new edge and a re-created service begin with it. Populated by the hub.
                  properties:
                    training:
                      description: training is the training that produced the model. Populated by the hub.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    version:
                      description: version is the version of the model. Populated by the hub.
                      maxLength: 19
                      minLength: 1
                      pattern: ^[0-9]{1,9}(-[0-9]{1,9})?$
                      type: string
                    uri:
                      description: uri is the location of the stored model. Populated by the hub.
                      maxLength: 2048
                      type: string
                    endpoint:
                      description: endpoint is the URL of S3-compatible storage. Populated by the hub.
                      maxLength: 512
                      type: string
                    secretName:
                      description: secretName is the name of the Secret with the store's credentials. Populated
                        by the hub.
                      maxLength: 253
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                      type: string
                    image:
                      description: image is the image of the training's aggregator. Populated by the hub.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    clientImage:
                      description: clientImage is the image of the training's clients. Populated by the hub.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    dataset:
                      description: dataset is the dataset of the training. Populated by the hub.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    appDigest:
                      description: appDigest is the SHA-256 of the training's packed app. Populated by the hub.
                      maxLength: 71
                      pattern: ^sha256:[0-9a-f]{64}$
                      type: string
                    packageClaim:
                      description: packageClaim is the PVC with the app's wheels and files, if it has any. Populated
                        by the hub.
                      maxLength: 256
                      type: string
                    metrics:
                      description: metrics are the model's evaluation metrics by name, as decimal numbers. Populated
                        by the hub.
                      additionalProperties:
                        maxLength: 32
                        type: string
                      maxProperties: 64
                      type: object
                  required:
                    - training
                    - version
                    - uri
                  type: object
                skipped:
                  description: skipped counts the newer versions that rollout has not accepted. It is absent if
                    there are none. Populated by the hub.
                  properties:
                    count:
                      description: count is the number of skipped versions. Populated by the hub.
                      maximum: 2147483647
                      minimum: 0
                      type: integer
                      format: int32
                    newest:
                      description: newest is the most recent skipped version. Populated by the hub.
                      maxLength: 19
                      minLength: 1
                      pattern: ^[0-9]{1,9}(-[0-9]{1,9})?$
                      type: string
                  required:
                    - count
                    - newest
                  type: object
                versions:
                  description: versions is the version of the ready pods. If they differ, it lists each version
                    with its clusters. Populated by the hub.
                  maxLength: 256
                  type: string
                clusters:
                  description: clusters reports the state of each selected edge. Populated by the hub.
                  items:
                    properties:
                      name:
                        description: name is the name of the EdgeCluster. Populated by the hub.
                        maxLength: 63
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                      state:
                        description: 'state is the state of the service at this edge. Possible values: Serving,
                          KeptOlderVersion, Starting, WaitingForModel, Refused, Failed, NotConnected, NotSupported.
                          Populated by the hub.'
                        enum:
                          - Serving
                          - KeptOlderVersion
                          - Starting
                          - WaitingForModel
                          - Refused
                          - Failed
                          - NotConnected
                          - NotSupported
                        type: string
                      version:
                        description: version is the last reported version of the edge's ready pods. It is absent
                          if none is ready. Populated by the hub.
                        maxLength: 19
                        minLength: 1
                        pattern: ^[0-9]{1,9}(-[0-9]{1,9})?$
                        type: string
                      lastVersion:
                        description: lastVersion is the version that was served last. It is set only while none
                          is being served. Populated by the hub.
                        maxLength: 19
                        minLength: 1
                        pattern: ^[0-9]{1,9}(-[0-9]{1,9})?$
                        type: string
                      baseline:
                        description: baseline is the last model that passed rollout at this edge, as TRAINING.VERSION.
                          Populated by the hub.
                        maxLength: 83
                        type: string
                      rejected:
                        description: rejected is the offered model, if it did not pass rollout at this edge. Populated
                          by the hub.
                        maxLength: 83
                        type: string
                      verdicts:
                        description: verdicts are the edge's votes on the offered model and on the trial, by TRAINING.VERSION.
                          A model that has become its baseline is omitted. Populated by the hub.
                        additionalProperties:
                          enum:
                            - Pending
                            - Passed
                            - Rejected
                            - Abstained
                          type: string
                        maxProperties: 2
                        type: object
                      awaitedUntil:
                        description: awaitedUntil is the time at which the ballot stops waiting for the edge's vote.
                          It is absent if the ballot is not waiting. Populated by the hub.
                        format: date-time
                        type: string
                      abstention:
                        description: 'abstention explains why the ballot is not waiting for the edge, although it
                          has not voted. Possible values: Refused, CannotCompare, OlderAgent, NotSupported, Offline,
                          Overdue. Populated by the hub.'
                        enum:
                          - Refused
                          - CannotCompare
                          - OlderAgent
                          - NotSupported
                          - Offline
                          - Overdue
                        type: string
                      lastOffered:
                        description: lastOffered is a model to which the edge may have switched since it disconnected.
                          Populated by the hub.
                        maxLength: 83
                        type: string
                      restored:
                        description: restored is true if this entry comes from a backup, and the edge has not reported
                          since. Populated by the hub.
                        type: boolean
                      reportedAt:
                        description: reportedAt is the time at which the hub received this report. An edge reports
                          when it connects, and after each change. Populated by the hub.
                        format: date-time
                        type: string
                      message:
                        description: message is a human-readable explanation that includes the next step. Populated
                          by the hub.
                        maxLength: 1024
                        type: string
                    required:
                      - name
                      - state
                    type: object
                  maxItems: 1000
                  type: array
                  x-kubernetes-list-map-keys:
                    - name
                  x-kubernetes-list-type: map
              type: object
              default:
                observedGeneration: -1

# Made by `make generate`; change the models in federation/api instead.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: federatedtrainings.hanse.dev
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
spec:
  group: hanse.dev
  names:
    kind: FederatedTraining
    listKind: FederatedTrainingList
    plural: federatedtrainings
    singular: federatedtraining
    shortNames:
      - ft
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
        - name: Phase
          type: string
          jsonPath: .status.phase
        - name: Round
          type: string
          jsonPath: .status.summary.round
        - name: Clusters
          type: string
          jsonPath: .status.summary.clusters
        - name: Metric
          type: string
          jsonPath: .status.summary.metric
        - name: Reason
          type: string
          jsonPath: .status.summary.reason
        - name: Model
          type: string
          jsonPath: .status.model.uri
        - name: Dataset
          type: string
          jsonPath: .spec.dataset
          priority: 1
        - name: SHA-256
          type: string
          jsonPath: .status.model.sha256
          priority: 1
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          type: object
          description: FederatedTraining trains one model on the edge clusters that have a dataset.
          required:
            - spec
          properties:
            apiVersion:
              type: string
              description: apiVersion is hanse.dev/v1alpha1.
            kind:
              type: string
              description: kind is FederatedTraining.
            metadata:
              type: object
              properties:
                name:
                  type: string
                  maxLength: 52
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
            spec:
              description: spec is the desired state of the training. Required. Can be updated at any time.
              properties:
                app:
                  description: app specifies the Flower app to run. Required. Cannot be updated once the training
                    has started, unless the training has ended and retrainPolicy is OnChange.
                  properties:
                    source:
                      description: source specifies where the app comes from. Required. Cannot be updated once the
                        training has started, unless the training has ended and retrainPolicy is OnChange.
                      properties:
                        configMap:
                          description: configMap references a ConfigMap in the same namespace that holds the packed
                            app. Cannot be updated once the training has started, unless the training has ended
                            and retrainPolicy is OnChange.
                          properties:
                            name:
                              description: name is the name of the ConfigMap. Required. Limited to 253 characters.
                                Cannot be updated once the training has started, unless the training has ended and
                                retrainPolicy is OnChange.
                              maxLength: 253
                              minLength: 1
                              pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                              type: string
                            key:
                              description: key is the key that holds the packed app. Defaults to "app.fab". Limited
                                to 253 characters. Cannot be updated once the training has started, unless the training
                                has ended and retrainPolicy is OnChange.
                              default: app.fab
                              maxLength: 253
                              minLength: 1
                              pattern: ^[-._a-zA-Z0-9]+$
                              type: string
                          required:
                            - name
                          type: object
                        image:
                          description: image specifies the modules of an app that is installed in the image. Cannot
                            be updated once the training has started, unless the training has ended and retrainPolicy
                            is OnChange.
                          properties:
                            clientApp:
                              description: clientApp is the import path of the ClientApp, as module:attribute. Required.
                                Limited to 512 characters. Cannot be updated once the training has started, unless
                                the training has ended and retrainPolicy is OnChange.
                              maxLength: 512
                              pattern: ^[A-Za-z_][A-Za-z0-9_]*(\.[A-Za-z_][A-Za-z0-9_]*)*:[A-Za-z_][A-Za-z0-9_]*$
                              type: string
                            serverApp:
                              description: serverApp is the import path of the ServerApp, as module:attribute. If
                                unset, spec.strategy defines the ServerApp. Limited to 512 characters. Cannot be
                                updated once the training has started, unless the training has ended and retrainPolicy
                                is OnChange.
                              maxLength: 512
                              pattern: ^[A-Za-z_][A-Za-z0-9_]*(\.[A-Za-z_][A-Za-z0-9_]*)*:[A-Za-z_][A-Za-z0-9_]*$
                              type: string
                          required:
                            - clientApp
                          type: object
                        oci:
                          description: oci is not supported, and the hub does not accept a training that sets it.
                            Use configMap or image. Cannot be updated once the training has started, unless the
                            training has ended and retrainPolicy is OnChange.
                          properties:
                            reference:
                              description: reference is unused. Required. Limited to 1024 characters. Cannot be
                                updated once the training has started, unless the training has ended and retrainPolicy
                                is OnChange.
                              maxLength: 1024
                              minLength: 1
                              type: string
                          required:
                            - reference
                          type: object
                        path:
                          description: path is the app's directory, relative to the manifest. Simulations read it,
                            and `hanse apply` packs it into a ConfigMap. It does not work with kubectl. Limited
                            to 4096 characters. Cannot be updated once the training has started, unless the training
                            has ended and retrainPolicy is OnChange.
                          maxLength: 4096
                          minLength: 1
                          type: string
                      type: object
                      x-kubernetes-validations:
                        - message: give exactly one of configMap, image, oci and path
                          rule: '[has(self.configMap), has(self.image), has(self.oci), has(self.path)].filter(given,
                            given).size() == 1'
                    digest:
                      description: digest is the SHA-256 that the packed app must have. If unset, any digest is
                        accepted. The actual digest is reported in status.app.digest. Limited to 71 characters.
                        Cannot be updated once the training has started, unless the training has ended and retrainPolicy
                        is OnChange.
                      maxLength: 71
                      pattern: ^sha256:[0-9a-f]{64}$
                      type: string
                    packages:
                      description: 'packages is set by `hanse apply` if the app''s lock file lists packages or files.
                        A hub that cannot deliver them does not know this field, and therefore rejects the training.
                        Possible values: Locked. Can be updated at any time.'
                      enum:
                        - Locked
                      type: string
                    flower:
                      description: flower is set by `hanse apply` to the Flower version in the app's lock file,
                        if there is one. A hub that cannot run such an app does not know this field, and therefore
                        rejects the training. Limited to 128 characters. Can be updated at any time.
                      maxLength: 128
                      type: string
                    runConfig:
                      description: runConfig overrides individual keys of the app's run config. Values can be strings,
                        numbers or booleans. Limited to 256 entries. Cannot be updated once the training has started,
                        unless the training has ended and retrainPolicy is OnChange.
                      additionalProperties:
                        maxItems: 0
                        maxLength: 4096
                        maxProperties: 0
                        x-kubernetes-preserve-unknown-fields: true
                      maxProperties: 256
                      type: object
                  required:
                    - source
                  type: object
                signatures:
                  description: signatures are signatures and reviews of the app, which edges verify. Each is a JSON
                    string that holds a Sigstore bundle or a Flower signature. `hanse apply` adds those in the app's
                    .signatures directory. Limited to 16 items. Can be updated at any time.
                  items:
                    maxLength: 8192
                    type: string
                  maxItems: 16
                  type: array
                  x-kubernetes-list-type: atomic
                strategy:
                  description: strategy defines the ServerApp of an app that has only a ClientApp. Apart from its
                    rounds, it cannot be updated, unless the training has ended and retrainPolicy is OnChange.
                  properties:
                    name:
                      description: 'name is the name of a strategy in flwr.serverapp.strategy, or FedBuff, or Evaluation.
                        Evaluation replaces the app''s own ServerApp and trains nothing: the clients only evaluate
                        the model in spec.model.from. Required. Limited to 128 characters. Cannot be updated, unless
                        the training has ended and retrainPolicy is OnChange.'
                      maxLength: 128
                      minLength: 1
                      pattern: ^[A-Za-z_][A-Za-z0-9_.:]*$
                      type: string
                    rounds:
                      description: rounds is the number of rounds. Required. Must be between 1 and 1000000. Can
                        be increased at any time, which takes effect in the next round.
                      maximum: 1000000
                      minimum: 1
                      type: integer
                      format: int32
                    parameters:
                      description: parameters are passed to the strategy, for example fraction-train. Keys of the
                        form train-config.NAME and evaluate-config.NAME are sent to the ClientApp with each message,
                        and initial-arrays specifies the function that returns the initial model. Limited to 256
                        entries. Cannot be updated, unless the training has ended and retrainPolicy is OnChange.
                      additionalProperties:
                        maxItems: 0
                        maxLength: 4096
                        maxProperties: 0
                        x-kubernetes-preserve-unknown-fields: true
                      maxProperties: 256
                      type: object
                  required:
                    - name
                    - rounds
                  type: object
                dataset:
                  description: dataset is the name of the dataset that an edge must offer in order to participate.
                    Required. Limited to 63 characters. Cannot be updated, unless the training has ended and retrainPolicy
                    is OnChange.
                  maxLength: 63
                  minLength: 1
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                  type: string
                purpose:
                  description: purpose tells data owners what their data is used for. Their rules can match it,
                    and their audit logs record it. An update restarts the clients and requires new approvals. Limited
                    to 300 characters. Can be updated at any time.
                  maxLength: 300
                  minLength: 1
                  type: string
                statement:
                  description: statement describes what the replies need from an egress policy. `hanse handout`
                    writes it. An edge whose rule would stop a reply or leave an array unchanged waits before it
                    asks its owner. Under a rule with release.limitsFrom, the owner approves the statement, and
                    the gate enforces it. Can be updated at any time.
                  properties:
                    appDigest:
                      description: appDigest is the digest of the app that it describes. For any other app, edges
                        only warn. Required. Limited to 71 characters. Can be updated at any time.
                      maxLength: 71
                      pattern: ^sha256:[0-9a-f]{64}$
                      type: string
                    arrays:
                      description: arrays are the names of the arrays in replies to train messages, or * for all
                        of them. Limited to 256 items. Can be updated at any time.
                      items:
                        maxLength: 253
                        minLength: 1
                        type: string
                      maxItems: 256
                      type: array
                      x-kubernetes-list-type: set
                    arrayBytes:
                      description: arrayBytes is the size of these arrays' values in the largest reply. Defaults
                        to 0. Must be between 0 and 9007199254740992. Can be updated at any time.
                      default: 0
                      maximum: 9007199254740992
                      minimum: 0
                      type: integer
                      format: int64
                    repliesPerRound:
                      description: repliesPerRound is the most replies that an edge sends in a round. Defaults to
                        0. Must be between 0 and 10000000. Can be updated at any time.
                      default: 0
                      maximum: 10000000
                      minimum: 0
                      type: integer
                      format: int32
                    otherReplies:
                      description: otherReplies is the number of further replies, which does not depend on the rounds.
                        Defaults to 0. Must be between 0 and 10000000. Can be updated at any time.
                      default: 0
                      maximum: 10000000
                      minimum: 0
                      type: integer
                      format: int32
                    metricNames:
                      description: metricNames are the metrics in the replies. Limited to 4000 items. Can be updated
                        at any time.
                      items:
                        maxLength: 253
                        minLength: 1
                        type: string
                      maxItems: 4000
                      type: array
                      x-kubernetes-list-type: set
                    lastRoundMetrics:
                      description: lastRoundMetrics are those of metricNames that are needed only in the last round.
                        Limited to 4000 items. Can be updated at any time.
                      items:
                        maxLength: 253
                        minLength: 1
                        type: string
                      maxItems: 4000
                      type: array
                      x-kubernetes-list-type: set
                    integerMetrics:
                      description: integerMetrics are those of metricNames that the ServerApp expects as integers.
                        Limited to 4000 items. Can be updated at any time.
                      items:
                        maxLength: 253
                        minLength: 1
                        type: string
                      maxItems: 4000
                      type: array
                      x-kubernetes-list-type: set
                    metricRecord:
                      description: metricRecord is the name of the MetricRecord in the replies. Defaults to "metrics".
                        Limited to 253 characters. Can be updated at any time.
                      default: metrics
                      maxLength: 253
                      minLength: 1
                      type: string
                    metricDecimals:
                      description: metricDecimals is the number of decimal places of metrics. Defaults to 4. Must
                        be between 0 and 15. Can be updated at any time.
                      default: 4
                      maximum: 15
                      minimum: 0
                      type: integer
                      format: int32
                    replyDeadlineSeconds:
                      description: replyDeadlineSeconds is the time that the app may need for one message. Defaults
                        to 3600. Must be between 1 and 86400. Can be updated at any time.
                      default: 3600
                      maximum: 86400
                      minimum: 1
                      type: integer
                      format: int32
                    choices:
                      description: choices are settings that runs under one approval may set to any of these strings.
                        Limited to 16 items. Can be updated at any time.
                      items:
                        properties:
                          name:
                            description: name is the setting's key in the run config. Required. Limited to 253 characters.
                              Can be updated at any time.
                            maxLength: 253
                            minLength: 1
                            type: string
                          values:
                            description: values are the allowed strings. Required. Limited to 64 items. Can be updated
                              at any time.
                            items:
                              maxLength: 4096
                              type: string
                            maxItems: 64
                            minItems: 1
                            type: array
                            x-kubernetes-list-type: set
                        required:
                          - name
                          - values
                        type: object
                      maxItems: 16
                      type: array
                      x-kubernetes-list-map-keys:
                        - name
                      x-kubernetes-list-type: map
                    ranges:
                      description: ranges are settings that runs under one approval may set to any number in a range.
                        Limited to 16 items. Can be updated at any time.
                      items:
                        properties:
                          name:
                            description: name is the setting's key in the run config. Required. Limited to 253 characters.
                              Can be updated at any time.
                            maxLength: 253
                            minLength: 1
                            type: string
                          minimum:
                            description: minimum is the smallest allowed number. Limited to 38 characters. Can be
                              updated at any time.
                            maxLength: 38
                            pattern: ^-?[0-9]{1,18}(\.[0-9]{1,18})?$
                            type: string
                          maximum:
                            description: maximum is the largest allowed number. Limited to 38 characters. Can be
                              updated at any time.
                            maxLength: 38
                            pattern: ^-?[0-9]{1,18}(\.[0-9]{1,18})?$
                            type: string
                        required:
                          - name
                        type: object
                        x-kubernetes-validations:
                          - message: is empty; give minimum or maximum, or leave it out to restrict nothing
                            rule: has(self.minimum) || has(self.maximum)
                      maxItems: 16
                      type: array
                      x-kubernetes-list-map-keys:
                        - name
                      x-kubernetes-list-type: map
                    sharedModel:
                      description: sharedModel is set by `hanse models evaluate --share`. Can be updated at any
                        time.
                      properties:
                        training:
                          description: training is the training that has made the model. Required. Limited to 253
                            characters. Can be updated at any time.
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                        round:
                          description: round is the round of the model. Defaults to 0. Must be between 0 and 2147483647.
                            Can be updated at any time.
                          default: 0
                          maximum: 2147483647
                          minimum: 0
                          type: integer
                          format: int32
                        maximumBytes:
                          description: maximumBytes is the most that an edge stores. Required. Must be between 1
                            and 9007199254740992. Can be updated at any time.
                          maximum: 9007199254740992
                          minimum: 1
                          type: integer
                          format: int64
                      required:
                        - training
                        - maximumBytes
                      type: object
                  required:
                    - appDigest
                  type: object
                clusters:
                  description: clusters specifies which clusters participate, and how many. Updates take effect
                    in the next round.
                  properties:
                    selector:
                      description: selector is a label selector over EdgeClusters. An empty selector matches all
                        of them. Every cluster also has the `hanse.dev/cluster` label, whose value is its name.
                        Updates take effect in the next round.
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
                    minimum:
                      description: minimum is the number of clusters that are required to start, and to complete
                        each round. If unset, the first round waits for every selected cluster that offers the dataset
                        and has not refused, unless the training allows dropouts. Must be between 1 and 1000. Updates
                        take effect in the next round.
                      maximum: 1000
                      minimum: 1
                      type: integer
                      format: int32
                    maximum:
                      description: maximum is the maximum number of clusters that participate. Defaults to 1000.
                        Must be between 1 and 1000. Updates take effect in the next round.
                      default: 1000
                      maximum: 1000
                      minimum: 1
                      type: integer
                      format: int32
                    trainOnly:
                      description: trainOnly is the only cluster that receives the app's Train messages. The other
                        clusters answer queries and evaluate its model, which is its local-only baseline. If unset,
                        all clusters train. `hanse report --compare` sets this field. Limited to 63 characters.
                        Cannot be updated, unless the training has ended and retrainPolicy is OnChange.
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                  type: object
                  x-kubernetes-validations:
                    - fieldPath: .maximum
                      message: maximum must be at least minimum
                      rule: '!has(self.minimum) || self.maximum >= self.minimum'
                  default:
                    selector: {}
                    maximum: 1000
                round:
                  description: round specifies how long a round waits, and for how many clusters. Updates take effect
                    in the next round.
                  properties:
                    deadlineSeconds:
                      description: deadlineSeconds is the number of seconds that a round waits for the replies to
                        a message. Defaults to 600. Must be between 1 and 86400. Updates take effect in the next
                        round.
                      default: 600
                      maximum: 86400
                      minimum: 1
                      type: integer
                      format: int32
                    deadlineFrom:
                      description: 'deadlineFrom specifies when deadlineSeconds starts counting. With DownloadEnd,
                        it starts for each cluster when its download finishes or stalls. The app''s own timeout
                        and graceSeconds still apply. Defaults to Sending. Possible values: Sending, DownloadEnd.
                        Updates take effect in the next round.'
                      enum:
                        - Sending
                        - DownloadEnd
                      type: string
                    minimumFraction:
                      description: minimumFraction is the fraction of the sampled clusters that must reply before
                        the deadline, as a decimal number from 0 to 1. It applies in addition to clusters.minimum.
                        Unless this or another field for stragglers is set, every cluster that has taken part must
                        answer each of its messages. Limited to 11 characters. Updates take effect in the next round.
                      maxLength: 11
                      pattern: ^(0(\.[0-9]{1,9})?|1(\.0{1,9})?)$
                      type: string
                    graceSeconds:
                      description: graceSeconds is the number of seconds that a round waits for stragglers once
                        it has enough replies for clusters.minimum and minimumFraction. If unset, the round waits
                        until the deadline. Must be between 0 and 86400. Updates take effect in the next round.
                      maximum: 86400
                      minimum: 0
                      type: integer
                      format: int32
                    overProvisionFraction:
                      description: overProvisionFraction is the fraction of extra clusters that the app samples
                        beyond those that a round uses, as a decimal number from 0 to 1. For example, with "0.3"
                        and 13 sampled clusters, the round ends after the first 10 valid replies. A round always
                        satisfies clusters.minimum and minimumFraction. Defaults to "0". Limited to 11 characters.
                        Updates take effect in the next round.
                      default: '0'
                      maxLength: 11
                      pattern: ^(0(\.[0-9]{1,9})?|1(\.0{1,9})?)$
                      type: string
                    lateReplies:
                      description: 'lateReplies specifies what happens to replies that arrive after their round
                        has ended. With NextRound, a straggler finishes the training message that is in flight.
                        With Discard, its download is canceled. Possible values: Discard, NextRound. Defaults to
                        "Discard". Updates take effect in the next round.'
                      enum:
                        - Discard
                        - NextRound
                      type: string
                      default: Discard
                  type: object
                  default:
                    deadlineSeconds: 600
                    overProvisionFraction: '0'
                    lateReplies: Discard
                client:
                  description: client configures the process that runs the ClientApp at each edge. Updates apply
                    to processes that start afterwards.
                  properties:
                    image:
                      description: image is the client's container image. Prefer a digest (NAME@sha256:...), which
                        owners' policies can require. Defaults to the image of the Hanse version that the edge runs.
                        Limited to 1024 characters. Cannot be updated, unless the training has ended and retrainPolicy
                        is OnChange.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    resources:
                      description: resources are the compute resources of the client on each edge. An update replaces
                        clients that have not started yet, and clients that run under an egress policy (`release`).
                        Updates apply to processes that start afterwards.
                      properties:
                        requests:
                          description: requests are the compute resources that the scheduler reserves, such as cpu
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
                        limits:
                          description: limits are the maximum compute resources that the process may use, such as
                            cpu and memory. Limited to 32 entries. Updates apply to processes that start afterwards.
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
                    maximumRestarts:
                      description: maximumRestarts is the number of times that a client is restarted after exiting
                        unexpectedly, before its cluster is marked as failed. The count resets when the client makes
                        progress or has run for ten minutes. This field also limits how often a train message is
                        retried after it raised an exception. Defaults to 3. Must be between 0 and 1000. Updates
                        apply to processes that start afterwards.
                      default: 3
                      maximum: 1000
                      minimum: 0
                      type: integer
                      format: int32
                    processes:
                      description: processes is the number of ranks that run the ClientApp in the client's pod,
                        as with torchrun. Defaults to 1, which runs it without ranks. Must be between 1 and 64.
                        Cannot be updated, unless the training has ended and retrainPolicy is OnChange.
                      maximum: 64
                      minimum: 1
                      type: integer
                      format: int32
                    overrides:
                      description: overrides give some clusters different resources or processes. The first entry
                        that matches a cluster applies. Limited to 32 items. Updates apply to processes that start
                        afterwards.
                      items:
                        properties:
                          selector:
                            description: selector selects the clusters to which this override applies, in the same
                              way as spec.clusters.selector. Required. Updates apply to processes that start afterwards.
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
                                description: matchExpressions are requirements that must all be met. Limited to
                                  32 items. Can be updated at any time.
                                items:
                                  properties:
                                    key:
                                      description: key is the label key that the requirement applies to. Required.
                                        Limited to 317 characters. Can be updated at any time.
                                      maxLength: 317
                                      minLength: 1
                                      pattern: ^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$
                                      type: string
                                    operator:
                                      description: 'operator is the key''s relationship to the values. Possible
                                        values: In, NotIn, Exists, DoesNotExist. Required. Can be updated at any
                                        time.'
                                      enum:
                                        - In
                                        - NotIn
                                        - Exists
                                        - DoesNotExist
                                      type: string
                                    values:
                                      description: values are the values to compare with. Limited to 64 items. Can
                                        be updated at any time.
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
                          resources:
                            description: resources replaces spec.client.resources entirely, including both requests
                              and limits. Updates apply to processes that start afterwards.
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
                                description: limits are the maximum compute resources that the process may use,
                                  such as cpu and memory. Limited to 32 entries. Updates apply to processes that
                                  start afterwards.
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
                          processes:
                            description: processes replaces spec.client.processes. A client that already has state
                              keeps its number of ranks. Must be between 1 and 64. Updates apply to processes that
                              start afterwards.
                            maximum: 64
                            minimum: 1
                            type: integer
                            format: int32
                        required:
                          - selector
                        type: object
                        x-kubernetes-validations:
                          - message: give resources, processes or both
                            rule: has(self.resources) || has(self.processes)
                      maxItems: 32
                      type: array
                      x-kubernetes-list-type: atomic
                    onStateLoss:
                      description: 'onStateLoss specifies what happens if a client''s context.state is gone or does
                        not match the journal, or if a script''s files or variables cannot be restored. With Continue,
                        the model may differ from an undisturbed run''s. Defaults to Fail, or to Continue for a
                        run that began under 0.12.0. Possible values: Fail, Continue. Updates apply to processes
                        that start afterwards.'
                      enum:
                        - Fail
                        - Continue
                      type: string
                    stopAfterIdleSeconds:
                      description: stopAfterIdleSeconds is the number of seconds without an open message after which
                        the edge stops a client to free its GPUs. The next message restarts the client with its
                        saved state, but without its module variables. If unset, clients run until the training
                        ends. Must be between 1 and 86400. An update replaces the running clients.
                      maximum: 86400
                      minimum: 1
                      type: integer
                      format: int32
                  type: object
                  default:
                    resources: {}
                    maximumRestarts: 3
                server:
                  description: server configures the aggregator, which runs the ServerApp on the hub. Updates apply
                    to processes that start afterwards.
                  properties:
                    image:
                      description: image is the aggregator's container image, preferably with a digest (NAME@sha256:...).
                        The hub administrator must allow it. Defaults to the hub's image. Limited to 1024 characters.
                        Cannot be updated, unless the training has ended and retrainPolicy is OnChange.
                      maxLength: 1024
                      minLength: 1
                      type: string
                    resources:
                      description: resources are the compute resources of the aggregator on the hub. Updates apply
                        to processes that start afterwards.
                      properties:
                        requests:
                          description: requests are the compute resources that the scheduler reserves, such as cpu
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
                        limits:
                          description: limits are the maximum compute resources that the process may use, such as
                            cpu and memory. Limited to 32 entries. Updates apply to processes that start afterwards.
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
                    data:
                      description: data specifies files that only the ServerApp reads, such as a test set. The app
                        finds their directory in context.node_config["data"]. It is read-only on a cluster. Cannot
                        be updated, unless the training has ended and retrainPolicy is OnChange.
                      properties:
                        path:
                          description: path is the directory that simulations read, relative to the manifest. If
                            no volume is specified, `hanse apply` packs its files into a ConfigMap, which can hold
                            up to 1 MiB. Limited to 4096 characters. Cannot be updated, unless the training has
                            ended and retrainPolicy is OnChange.
                          maxLength: 4096
                          minLength: 1
                          type: string
                        configMap:
                          description: configMap references the ConfigMap that holds the files on a cluster. Cannot
                            be updated, unless the training has ended and retrainPolicy is OnChange.
                          properties:
                            name:
                              description: name is the name of the ConfigMap. Required. Limited to 253 characters.
                                Cannot be updated, unless the training has ended and retrainPolicy is OnChange.
                              maxLength: 253
                              minLength: 1
                              pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                              type: string
                          required:
                            - name
                          type: object
                        persistentVolumeClaim:
                          description: persistentVolumeClaim references the PVC that holds the files on a cluster.
                            It must not be a PVC for models. Cannot be updated, unless the training has ended and
                            retrainPolicy is OnChange.
                          properties:
                            claimName:
                              description: claimName is the name of the PersistentVolumeClaim. Required. Limited
                                to 253 characters. Cannot be updated, unless the training has ended and retrainPolicy
                                is OnChange.
                              maxLength: 253
                              minLength: 1
                              pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                              type: string
                          required:
                            - claimName
                          type: object
                      type: object
                      x-kubernetes-validations:
                        - message: give path, or one of configMap and persistentVolumeClaim, or both path and one
                            of them
                          rule: 'has(self.configMap) ? !has(self.persistentVolumeClaim) : (has(self.persistentVolumeClaim)
                            || has(self.path))'
                    envFrom:
                      description: envFrom are Secrets and ConfigMaps with environment variables for the ServerApp,
                        such as the address and key of an experiment tracker, as in a container's envFrom. Variables
                        that Hanse sets take precedence. With envFrom, the aggregator can connect to any address.
                        Limited to 32 items. Updates apply to processes that start afterwards.
                      items:
                        properties:
                          prefix:
                            description: prefix is prepended to each key to form the name of the variable. Limited
                              to 253 characters. Updates apply to processes that start afterwards.
                            maxLength: 253
                            pattern: ^[A-Za-z_][A-Za-z0-9_]*$
                            type: string
                          configMapRef:
                            description: configMapRef references the ConfigMap to take the variables from. Updates
                              apply to processes that start afterwards.
                            properties:
                              name:
                                description: name is the name of the object in the training's namespace. Required.
                                  Limited to 253 characters. Updates apply to processes that start afterwards.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                                type: string
                              optional:
                                description: optional allows the aggregator to start even if the object does not
                                  exist. Defaults to false. Updates apply to processes that start afterwards.
                                type: boolean
                            required:
                              - name
                            type: object
                          secretRef:
                            description: secretRef references the Secret to take the variables from. Updates apply
                              to processes that start afterwards.
                            properties:
                              name:
                                description: name is the name of the object in the training's namespace. Required.
                                  Limited to 253 characters. Updates apply to processes that start afterwards.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                                type: string
                              optional:
                                description: optional allows the aggregator to start even if the object does not
                                  exist. Defaults to false. Updates apply to processes that start afterwards.
                                type: boolean
                            required:
                              - name
                            type: object
                        type: object
                        x-kubernetes-validations:
                          - message: give exactly one of configMapRef and secretRef
                            rule: '[has(self.configMapRef), has(self.secretRef)].filter(given, given).size() ==
                              1'
                      maxItems: 32
                      type: array
                      x-kubernetes-list-type: atomic
                    maximumRestarts:
                      description: maximumRestarts is the number of times that a crashed aggregator is restarted
                        within one round before the training fails. Drains, evictions and other disruptions by the
                        cluster do not count, and the count resets once an aggregator has run for ten minutes. Defaults
                        to 3. Must be between 0 and 1000. Updates apply to processes that start afterwards.
                      default: 3
                      maximum: 1000
                      minimum: 0
                      type: integer
                      format: int32
                    onDivergence:
                      description: 'onDivergence specifies what happens if the ServerApp behaves differently when
                        it is replayed after a crash: either the training fails, or it repeats its work from the
                        first call that differs. Possible values: FailTraining, RestartRound. Defaults to "FailTraining".
                        Updates apply to processes that start afterwards.'
                      enum:
                        - FailTraining
                        - RestartRound
                      type: string
                      default: FailTraining
                  type: object
                  default:
                    resources: {}
                    maximumRestarts: 3
                    onDivergence: FailTraining
                model:
                  description: model specifies which model is stored, and where. Updates take effect in the next
                    round.
                  properties:
                    store:
                      description: 'store is the URL at which models are stored: pvc://CLAIM, s3://BUCKET/PREFIX,
                        file:// in simulations, or any other storage that fsspec supports if its package is in the
                        aggregator''s image. Defaults to the hub''s own store. Limited to 1024 characters. Cannot
                        be updated, unless the training has ended and retrainPolicy is OnChange.'
                      maxLength: 1024
                      minLength: 6
                      pattern: ^[a-z][a-z0-9+.-]*://.+$
                      type: string
                    endpoint:
                      description: endpoint is the URL of S3-compatible storage, for example https://10.0.0.5:9000.
                        It takes precedence over AWS_ENDPOINT_URL of the Secret. If neither is set, Hanse uses Amazon
                        S3. With an IP address, which must not be a Service's, the aggregator can connect only to
                        this address and the hub; otherwise it can connect to any address. Limited to 512 characters.
                        Cannot be updated, unless the training has ended and retrainPolicy is OnChange.
                      maxLength: 512
                      pattern: ^https?://[^\s/?#@]+/?$
                      type: string
                    credentials:
                      description: credentials references the Secret for the store. For S3, it contains AWS_ACCESS_KEY_ID
                        and AWS_SECRET_ACCESS_KEY, and optionally AWS_SESSION_TOKEN, AWS_ENDPOINT_URL, AWS_REGION
                        and ca.crt. For other stores, it contains options.json, a JSON object with the arguments
                        of the fsspec class, and optionally ca.crt for FTP or known_hosts for SFTP, which verify
                        the server. Cannot be updated, unless the training has ended and retrainPolicy is OnChange.
                      properties:
                        secretName:
                          description: secretName is the name of a Secret in the same namespace. Required. Limited
                            to 253 characters. Cannot be updated, unless the training has ended and retrainPolicy
                            is OnChange.
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                      required:
                        - secretName
                      type: object
                    keepRounds:
                      description: keepRounds is the number of models that are kept under the training's name, including
                        those of earlier trainings. A model never displaces one from a training with more rounds.
                        If unset, no model is deleted. Must be between 1 and 10000. Updates take effect in the next
                        round.
                      maximum: 10000
                      minimum: 1
                      type: integer
                      format: int32
                    from:
                      description: from specifies the model from which the training starts. Defaults to the app's
                        initial model. Cannot be updated, unless the training has ended and retrainPolicy is OnChange.
                      properties:
                        training:
                          description: training is the name of an earlier training in the same namespace, or this
                            one's for its last model. In a simulation, it refers to an earlier run in hanse-runs/.
                            Limited to 253 characters. Cannot be updated, unless the training has ended and retrainPolicy
                            is OnChange.
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                        url:
                          description: url is the URL of a safetensors file or of a stored model's directory, in
                            any storage that spec.model.store supports. It is opened with this training's endpoint
                            and credentials. Limited to 1024 characters. Cannot be updated, unless the training
                            has ended and retrainPolicy is OnChange.
                          maxLength: 1024
                          minLength: 6
                          pattern: ^[a-z][a-z0-9+.-]*://.+$
                          type: string
                        sha256:
                          description: sha256 is the SHA-256 that the safetensors file must have. If unset, any
                            digest is accepted. Limited to 64 characters. Cannot be updated, unless the training
                            has ended and retrainPolicy is OnChange.
                          maxLength: 64
                          pattern: ^[0-9a-f]{64}$
                          type: string
                      type: object
                      x-kubernetes-validations:
                        - message: give exactly one of training and url
                          rule: '[has(self.training), has(self.url)].filter(given, given).size() == 1'
                        - fieldPath: .sha256
                          message: sha256 is for url; leave it out
                          rule: '!has(self.sha256) || has(self.url)'
                        - fieldPath: .url
                          message: 'URLs that are chained with :: are refused; name the one place where models are
                            stored'
                          rule: '!has(self.url) || !self.url.matches(''::'')'
                        - fieldPath: .url
                          message: a cache, an archive, memory, a code host or the web keeps no models; name a store
                            such as pvc://CLAIM or s3://BUCKET/PREFIX
                          rule: '!has(self.url) || !self.url.matches(''^(asyncwrapper|blockcache|cached|dir|filecache|generic|libarchive|reference|simplecache|tar|zip|asynclocal|dask|local|memory|pyscript|data|dvc|gist|git|github|http|https)://'')
                            || self.url.matches(''::'')'
                        - fieldPath: .url
                          message: a user, a password or a query in the URL is seen by all who may read it; put
                            what opens the store into a Secret, and its name into spec.model.credentials
                          rule: '!has(self.url) || !self.url.matches(''^[^/]*//[^/]*@|[?]'') || self.url.matches(''^abfss?://[^/:@?]+@[^/:@?]+(/[^?]*)?$'')'
                    keep:
                      description: keep stores the model of the best round. If unset, the model of the last round
                        is stored. Cannot be updated, unless the training has ended and retrainPolicy is OnChange.
                      properties:
                        metric:
                          description: metric is the name of the app's evaluation metric by which rounds are compared.
                            Required. Limited to 128 characters. Cannot be updated, unless the training has ended
                            and retrainPolicy is OnChange.
                          maxLength: 128
                          minLength: 1
                          type: string
                        mode:
                          description: 'mode specifies whether the largest or the smallest value is best. Possible
                            values: Max, Min. Required. Cannot be updated, unless the training has ended and retrainPolicy
                            is OnChange.'
                          enum:
                            - Max
                            - Min
                          type: string
                      required:
                        - metric
                        - mode
                      type: object
                    stopAfterRoundsWithoutGain:
                      description: 'stopAfterRoundsWithoutGain enables early stopping with this patience: the training
                        ends after this many evaluated rounds that did not improve on the best round before them.
                        Must be between 1 and 1000000. Cannot be updated, unless the training has ended and retrainPolicy
                        is OnChange.'
                      maximum: 1000000
                      minimum: 1
                      type: integer
                      format: int32
                  type: object
                  x-kubernetes-validations:
                    - fieldPath: .store
                      message: 'URLs that are chained with :: are refused; name the one place where models are stored'
                      rule: '!has(self.store) || !self.store.matches(''::'')'
                    - fieldPath: .store
                      message: a cache, an archive, memory, a code host or the web keeps no models; name a store
                        such as pvc://CLAIM or s3://BUCKET/PREFIX
                      rule: '!has(self.store) || !self.store.matches(''^(asyncwrapper|blockcache|cached|dir|filecache|generic|libarchive|reference|simplecache|tar|zip|asynclocal|dask|local|memory|pyscript|data|dvc|gist|git|github|http|https)://'')
                        || self.store.matches(''::'')'
                    - fieldPath: .store
                      message: a user, a password or a query in the URL is seen by all who may read it; put what
                        opens the store into a Secret, and its name into spec.model.credentials
                      rule: '!has(self.store) || !self.store.matches(''^[^/]*//[^/]*@|[?]'') || self.store.matches(''^abfss?://[^/:@?]+@[^/:@?]+(/[^?]*)?$'')'
                    - fieldPath: .stopAfterRoundsWithoutGain
                      message: stopAfterRoundsWithoutGain needs keep, which names the metric
                      rule: '!has(self.stopAfterRoundsWithoutGain) || has(self.keep)'
                    - fieldPath: .endpoint
                      message: endpoint is for a store s3://; for another one, use its URL or options.json of the
                        Secret
                      rule: '!has(self.endpoint) || !has(self.store) || self.store.startsWith(''s3://'') || (has(self.from)
                        && has(self.from.url) && self.from.url.startsWith(''s3://''))'
                  default: {}
                tracking:
                  description: tracking specifies the experiment trackers that receive the training's metrics and
                    model. Can be updated at any time.
                  properties:
                    mlflow:
                      description: mlflow logs the training to an MLflow server. Can be updated at any time.
                      properties:
                        url:
                          description: url is the URL of the MLflow server, for example https://mlflow.example.
                            Required. Limited to 512 characters. Can be updated at any time.
                          maxLength: 512
                          minLength: 8
                          pattern: ^https?://[^\s/?#@]+(/[^\s?#@]*)?$
                          type: string
                        experiment:
                          description: experiment is the name of the experiment. Defaults to the training's namespace.
                            Limited to 256 characters. Can be updated at any time.
                          maxLength: 256
                          minLength: 1
                          type: string
                        registeredModel:
                          description: registeredModel is the name under which the model is registered as a version.
                            Defaults to NAMESPACE.NAME of the training. Limited to 256 characters. Can be updated
                            at any time.
                          maxLength: 256
                          minLength: 1
                          pattern: ^[^/:]+$
                          type: string
                        credentials:
                          description: credentials references the Secret for the server. It contains either MLFLOW_TRACKING_USERNAME
                            and MLFLOW_TRACKING_PASSWORD, or MLFLOW_TRACKING_TOKEN, and optionally ca.crt and MLFLOW_WORKSPACE.
                            Can be updated at any time.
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
                        - url
                      type: object
                  type: object
                  default: {}
                updateChecks:
                  description: updateChecks specifies the checks that an update must pass before it is aggregated.
                    Updates apply to processes that start afterwards.
                  properties:
                    maximumNorm:
                      description: maximumNorm is the largest allowed L2 norm of the difference between an update
                        and the model that was sent, as a decimal number. If unset, the norm is not checked. Limited
                        to 42 characters. Updates apply to processes that start afterwards.
                      maxLength: 42
                      pattern: ^[0-9]{1,18}(\.[0-9]{1,18})?([eE][-+]?[0-9]{1,2})?$
                      type: string
                    maximumUpdateBytes:
                      description: maximumUpdateBytes is the maximum size of the arrays in one reply, in bytes.
                        Defaults to 2147483648. Must be between 1 and 1099511627776. Updates apply to processes
                        that start afterwards.
                      default: 2147483648
                      maximum: 1099511627776
                      minimum: 1
                      type: integer
                      format: int64
                    maximumExamples:
                      description: maximumExamples is the maximum number of examples that a reply may report. Defaults
                        to 1099511627776. Must be between 1 and 9007199254740992. Updates apply to processes that
                        start afterwards.
                      default: 1099511627776
                      maximum: 9007199254740992
                      minimum: 1
                      type: integer
                      format: int64
                    structure:
                      description: 'structure specifies which arrays a reply to a training message must contain.
                        AsSent requires the arrays that were sent, with the same shapes and types. Floats can be
                        replaced with floats of any width or with integers, integers with integers of any width,
                        and opaque bytes with any bytes. Any allows everything, including opaque bytes, whose values
                        are not checked. Possible values: AsSent, Any. Defaults to "AsSent". Updates apply to processes
                        that start afterwards.'
                      enum:
                        - AsSent
                        - Any
                      type: string
                      default: AsSent
                    onViolation:
                      description: 'onViolation specifies whether an update that fails a check is ignored or fails
                        the training. Possible values: RefuseUpdate, FailTraining. Defaults to "RefuseUpdate". Updates
                        apply to processes that start afterwards.'
                      enum:
                        - RefuseUpdate
                        - FailTraining
                      type: string
                      default: RefuseUpdate
                  type: object
                  default:
                    maximumUpdateBytes: 2147483648
                    maximumExamples: 1099511627776
                    structure: AsSent
                    onViolation: RefuseUpdate
                privacy:
                  description: privacy specifies the protections that the training promises to data owners. Cannot
                    be updated, unless the training has ended and retrainPolicy is OnChange.
                  properties:
                    differentialPrivacy:
                      description: differentialPrivacy declares the differential privacy that the training promises.
                        If it is set, each client mixes a secret into the app's seeds, unless its dataset is private.
                        Cannot be updated, unless the training has ended and retrainPolicy is OnChange.
                      properties:
                        epsilon:
                          description: epsilon is the privacy budget of the whole training. Limited to 42 characters.
                            Cannot be updated, unless the training has ended and retrainPolicy is OnChange.
                          maxLength: 42
                          pattern: ^[0-9]{1,18}(\.[0-9]{1,18})?([eE][-+]?[0-9]{1,2})?$
                          type: string
                        delta:
                          description: delta has no effect, so the `hanse` CLI refuses it in a new training. A private
                            dataset uses its own delta. Limited to 11 characters. Cannot be updated, unless the
                            training has ended and retrainPolicy is OnChange.
                          maxLength: 11
                          pattern: ^(0(\.[0-9]{1,9})?|1(\.0{1,9})?)$
                          type: string
                        noiseMultiplier:
                          description: noiseMultiplier adds no noise, so the `hanse` CLI refuses it in a new training.
                            Noise comes from the spec.privacy of an EdgeDataset. Limited to 42 characters. Cannot
                            be updated, unless the training has ended and retrainPolicy is OnChange.
                          maxLength: 42
                          pattern: ^[0-9]{1,18}(\.[0-9]{1,18})?([eE][-+]?[0-9]{1,2})?$
                          type: string
                        clippingNorm:
                          description: clippingNorm is the L2 norm to which updates are clipped. It only has an
                            effect on a private dataset. Limited to 42 characters. Cannot be updated, unless the
                            training has ended and retrainPolicy is OnChange.
                          maxLength: 42
                          pattern: ^[0-9]{1,18}(\.[0-9]{1,18})?([eE][-+]?[0-9]{1,2})?$
                          type: string
                      type: object
                      x-kubernetes-validations:
                        - fieldPath: .delta
                          message: delta needs epsilon
                          rule: '!has(self.delta) || has(self.epsilon)'
                    secureAggregation:
                      description: 'secureAggregation enables secure aggregation: the gates add random masks to
                        their updates that cancel in the sum, so the hub learns only the average of the model''s
                        arrays, and the sum of other arrays and of those in replies to queries. The members are
                        the 3 to 100 clusters that are connected at the start, and all of them receive the same
                        model and config. Updates are weighted by each dataset''s spec.declare.examples. That count
                        and metrics are not masked, except metrics with shared noise. A value takes 8 bytes; in
                        float32 arrays of 16,384 values or more it takes 4, and may change by 64 in a round. Possible
                        values: Required. Cannot be updated, unless the training has ended and retrainPolicy is
                        OnChange.'
                      enum:
                        - Required
                      type: string
                  type: object
                  default: {}
                confidential:
                  description: 'confidential runs the aggregator in Confidential Containers on AMD SEV-SNP, and
                    makes each gate verify it. This requires an S3 store, and an image that is pinned by digest,
                    can be pulled without a login, and sets no variables beyond those of Hanse''s images. Set server.resources.limits,
                    because the image and the journal use the guest''s memory. The training starts over at round
                    1 after a crash, pause, suspension or preemption. The pod can connect to any address, and traces
                    and drift are not recorded. Possible values: Required. Cannot be updated, unless the training
                    has ended and retrainPolicy is OnChange.'
                  enum:
                    - Required
                  type: string
                communication:
                  description: communication specifies how models and updates are transferred. Updates apply to
                    processes that start afterwards.
                  properties:
                    maximumMessageBytes:
                      description: maximumMessageBytes is the maximum size of one message in either direction, in
                        bytes. Defaults to 4294967296. Must be between 65536 and 1099511627776. Updates apply to
                        processes that start afterwards.
                      default: 4294967296
                      maximum: 1099511627776
                      minimum: 65536
                      type: integer
                      format: int64
                    encoding:
                      description: 'encoding specifies when arrays of 64 KiB or more are sent as lossless deltas,
                        which does not change the model. Auto measures each link and uses deltas below 500 Mbit/s,
                        except in simulations. Gates with filters, noise or secure aggregation always use Plain.
                        Defaults to Auto. Possible values: Auto, Differences, Plain. Updates apply to processes
                        that start afterwards.'
                      enum:
                        - Auto
                        - Differences
                        - Plain
                      type: string
                    updatePrecision:
                      description: 'updatePrecision specifies whether clients round float arrays of 64 KiB or more
                        to make their deltas smaller. A value moves by at most 1/32 of the root mean square of its
                        array''s change. Clients whose gates filter or add noise, never round. Defaults to Exact.
                        Possible values: Exact, Rounded. Cannot be updated, unless the training has ended and retrainPolicy
                        is OnChange.'
                      enum:
                        - Exact
                        - Rounded
                      type: string
                  type: object
                  default:
                    maximumMessageBytes: 4294967296
                suspend:
                  description: suspend specifies whether all pods of the training are stopped. Setting it back to
                    false resumes the training in the same round, unless it is confidential. Defaults to false.
                    Can be updated at any time.
                  default: false
                  type: boolean
                stop:
                  description: stop ends the training permanently, and keeps its status. The model of its last round
                    is stored, even if the training is suspended or waiting. `hanse trainings stop` sets this field.
                    Defaults to false. Can be set to true at any time, but not back to false.
                  default: false
                  type: boolean
                activeDeadlineSeconds:
                  description: activeDeadlineSeconds is the number of seconds that the training may take, including
                    waits. At the deadline, the training fails after storing the model of its last round, which
                    it cannot do while it is waiting. As with a Job, the timer resets after a suspension. If unset,
                    there is no limit. Must be between 1 and 2147483647. Can be updated at any time.
                  maximum: 2147483647
                  minimum: 1
                  type: integer
                  format: int32
                preRunningDeadlineSeconds:
                  description: preRunningDeadlineSeconds is the number of seconds that the training may wait for
                    its first round, for example for approvals or slots, before it fails. The timer resets after
                    a suspension. If unset, there is no limit. Must be between 1 and 2147483647. Can be updated
                    at any time.
                  maximum: 2147483647
                  minimum: 1
                  type: integer
                  format: int32
                ttlSecondsAfterFinished:
                  description: ttlSecondsAfterFinished is the number of seconds after which a finished training
                    is deleted. Its models are kept. With retrainPolicy OnChange, the object remains and only its
                    dependents are deleted. If unset, the training is never deleted, unless the hub sets finished_trainings_kept.
                    Must be between 0 and 2147483647. Can be updated at any time.
                  maximum: 2147483647
                  minimum: 0
                  type: integer
                  format: int32
                retrainPolicy:
                  description: 'retrainPolicy specifies whether a finished training runs again when its spec changes.
                    With OnChange, every field can be updated after the end, and the new run stores another version
                    of the model. Changes to suspend, purpose, tracking, retry, discardRun, the two deadlines and
                    ttlSecondsAfterFinished do not start a run, nor do changes made before OnChange was set. Use
                    OnChange with GitOps tools, which would re-create a deleted object. Defaults to Never. Possible
                    values: Never, OnChange. Can be updated at any time.'
                  enum:
                    - Never
                    - OnChange
                  type: string
                retry:
                  description: retry is a counter that continues a failed training in its round when it is raised
                    above status.retry. `hanse trainings retry` raises it. Must be between 0 and 2147483647. Can
                    be updated at any time.
                  maximum: 2147483647
                  minimum: 0
                  type: integer
                  format: int32
                retrain:
                  description: retrain is a counter that `hanse trainings retrain` raises to start a new run with
                    an otherwise unchanged spec. Omit it from manifests in Git, so that GitOps tools do not reset
                    it. Must be between 0 and 2147483647. Cannot be updated, unless the training has ended and retrainPolicy
                    is OnChange.
                  maximum: 2147483647
                  minimum: 0
                  type: integer
                  format: int32
                discardRun:
                  description: discardRun is the number of a failed run that the next run may replace even if no
                    stored model has its rounds. The first run is 1, and later ones have status.run.number. `hanse
                    trainings retrain --replace-failed` sets it. Must be between 1 and 2147483647. Can be updated
                    at any time.
                  maximum: 2147483647
                  minimum: 1
                  type: integer
                  format: int32
              required:
                - app
                - dataset
              type: object
              x-kubernetes-validations:
                - message: an app in an image needs either app.source.image.serverApp or strategy, not both
                  rule: '!has(self.app.source.image) || has(self.app.source.image.serverApp) != has(self.strategy)'
                - fieldPath: .clusters.minimum
                  message: secure aggregation needs a clusters.minimum from 3 to 100
                  rule: '!has(self.privacy.secureAggregation) || (has(self.clusters.minimum) && self.clusters.minimum
                    >= 3 && self.clusters.minimum <= 100) || (has(self.strategy) && self.strategy.name == ''Evaluation'')'
                - fieldPath: .updateChecks.maximumNorm
                  message: the hub cannot check the norms of masked updates; leave it out, and ask the owners for
                    release.clipNorm
                  rule: '!has(self.privacy.secureAggregation) || !has(self.updateChecks.maximumNorm)'
                - fieldPath: .round.lateReplies
                  message: a masked update counts only in its own round; leave it out
                  rule: '!has(self.privacy.secureAggregation) || self.round.lateReplies == ''Discard'''
                - fieldPath: .communication.updatePrecision
                  message: rounding does not make masked updates smaller; leave it out
                  rule: '!has(self.privacy.secureAggregation) || !has(self.communication.updatePrecision) || self.communication.updatePrecision
                    == ''Exact'''
                - fieldPath: .clusters.trainOnly
                  message: a model of one cluster shows its updates, which privacy and confidential promise to hide;
                    leave it out
                  rule: '!has(self.clusters.trainOnly) || (!has(self.privacy.secureAggregation) && !has(self.privacy.differentialPrivacy)
                    && !has(self.confidential))'
                - fieldPath: .model.store
                  message: a confidential aggregator cannot write to a PVC; set it to s3://BUCKET
                  rule: '!has(self.confidential) || (has(self.model.store) && self.model.store.startsWith(''s3://''))'
                - fieldPath: .server
                  message: gates cannot verify a confidential aggregator's data and envFrom; put them into the app
                  rule: '!has(self.confidential) || (!has(self.server.data) && (!has(self.server.envFrom) || size(self.server.envFrom)
                    == 0))'
            status:
              description: status is the most recently observed state of the training. Populated by the hub.
              properties:
                observedGeneration:
                  description: observedGeneration is the metadata.generation that this status describes, or -1 before
                    the first one is processed. Populated by the hub.
                  maximum: 4611686018427387904
                  minimum: -1
                  type: integer
                  format: int64
                phase:
                  description: 'phase is a high-level summary of the training''s state. Programs should read the
                    conditions instead. Possible values: Pending, Waiting, Preparing, Running, Suspended, Completed,
                    Failed, Stopped. Populated by the hub.'
                  enum:
                    - Pending
                    - Waiting
                    - Preparing
                    - Running
                    - Suspended
                    - Completed
                    - Failed
                    - Stopped
                  type: string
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
                startedAt:
                  description: startedAt is the time at which the first round began. Populated by the hub.
                  format: date-time
                  type: string
                completedAt:
                  description: completedAt is the time at which the training ended, whether or not it succeeded.
                    Populated by the hub.
                  format: date-time
                  type: string
                ending:
                  description: ending contains the structured parts of the Completed or Failed condition's message.
                    Populated by the hub.
                  properties:
                    cause:
                      description: cause is a human-readable description of what happened. Populated by the hub.
                      maxLength: 32768
                      type: string
                    remedy:
                      description: remedy describes what to change before running the training again. Populated
                        by the hub.
                      default: ''
                      maxLength: 32768
                      type: string
                    notices:
                      description: notices are additional facts about the result. Populated by the hub.
                      items:
                        properties:
                          reason:
                            description: reason is LossDiverged, ArraysDiverged (the loss grew because of how arrays
                              were averaged), UpdatesNotFinite (a cluster's last update contained NaN or infinity),
                              NotExact (a client lost state), RoundIsFinal (secure aggregation allows no retry)
                              or Other. Populated by the hub.
                            maxLength: 128
                            type: string
                          details:
                            description: details is a human-readable description of the notice. Populated by the
                              hub.
                            maxLength: 32768
                            type: string
                        required:
                          - reason
                        type: object
                      maxItems: 32
                      type: array
                      x-kubernetes-list-type: atomic
                    retryRound:
                      description: retryRound is the round in which a retry would continue, if the hub advises one.
                        Populated by the hub.
                      maximum: 2147483647
                      minimum: 0
                      type: integer
                      format: int32
                    dropoutSettings:
                      description: dropoutSettings are the settings with which a retry would continue without the
                        missing clusters, as PATH=VALUE. Populated by the hub.
                      items:
                        maxLength: 256
                        type: string
                      maxItems: 2
                      type: array
                      x-kubernetes-list-type: atomic
                  required:
                    - cause
                  type: object
                round:
                  description: round reports the progress of the rounds. Populated by the hub.
                  properties:
                    current:
                      description: current is the current or last round, or 0 before the first. Populated by the
                        hub.
                      default: 0
                      maximum: 2147483647
                      minimum: 0
                      type: integer
                      format: int32
                    total:
                      description: total is the number of rounds, if known. Populated by the hub.
                      maximum: 2147483647
                      minimum: 0
                      type: integer
                      format: int32
                    startedAt:
                      description: startedAt is the time at which the current round began. Populated by the hub.
                      format: date-time
                      type: string
                    medianSeconds:
                      description: medianSeconds is the median duration of the finished rounds, in seconds. Populated
                        by the hub.
                      maxLength: 42
                      pattern: ^[0-9]{1,18}(\.[0-9]{1,18})?([eE][-+]?[0-9]{1,2})?$
                      type: string
                    asked:
                      description: asked is the number of clusters that were asked to train in this round. It is
                        absent when no more replies are needed. Populated by the hub.
                      maximum: 2147483647
                      minimum: 0
                      type: integer
                      format: int32
                    reported:
                      description: reported is the number of those clusters that have replied. Populated by the
                        hub.
                      maximum: 2147483647
                      minimum: 0
                      type: integer
                      format: int32
                    awaited:
                      description: awaited are the clusters that were asked and have not replied yet. Populated
                        by the hub.
                      items:
                        maxLength: 63
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                      maxItems: 1000
                      type: array
                      x-kubernetes-list-type: atomic
                  type: object
                clusters:
                  description: clusters reports for each selected cluster whether it is participating, and if not,
                    why. Populated by the hub.
                  items:
                    properties:
                      name:
                        description: name is the name of the EdgeCluster. Populated by the hub.
                        maxLength: 63
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                      state:
                        description: 'state is the state of the cluster in this training. Possible values: Excluded,
                          Selected, Waiting, Preparing, Ready, Training, Reported, Refused, Failed, Lost, Left,
                          Completed. Populated by the hub.'
                        enum:
                          - Excluded
                          - Selected
                          - Waiting
                          - Preparing
                          - Ready
                          - Training
                          - Reported
                          - Refused
                          - Failed
                          - Lost
                          - Left
                          - Completed
                        type: string
                      reason:
                        description: reason is a machine-readable CamelCase reason for the state. Populated by the
                          hub.
                        maxLength: 128
                        type: string
                      message:
                        description: message is a human-readable explanation that includes the next step. Populated
                          by the hub.
                        maxLength: 1024
                        type: string
                      member:
                        description: member is true once the ServerApp has seen the cluster in its list of nodes.
                          Unless the training allows dropouts, it needs each member that is still selected. Populated
                          by the hub.
                        type: boolean
                      round:
                        description: round is the round of the cluster's last message. Populated by the hub.
                        maximum: 2147483647
                        minimum: 0
                        type: integer
                        format: int32
                      examples:
                        description: examples is the number of examples in the cluster's last update. Populated
                          by the hub.
                        maximum: 4611686018427387904
                        minimum: 0
                        type: integer
                        format: int64
                      lastUpdateAt:
                        description: lastUpdateAt is the time at which the cluster's last update arrived. Populated
                          by the hub.
                        format: date-time
                        type: string
                      bytesUp:
                        description: bytesUp is the number of bytes that the cluster has sent. Populated by the
                          hub.
                        maximum: 4611686018427387904
                        minimum: 0
                        type: integer
                        format: int64
                      bytesDown:
                        description: bytesDown is the number of bytes that the cluster has received. Populated by
                          the hub.
                        maximum: 4611686018427387904
                        minimum: 0
                        type: integer
                        format: int64
                      transfer:
                        description: transfer describes the cluster's current download or upload. It is set only
                          for the 100 slowest clusters. Populated by the hub.
                        properties:
                          direction:
                            description: 'direction is Download for a message to the cluster. Possible values: Download,
                              Upload. Populated by the hub.'
                            enum:
                              - Download
                              - Upload
                            type: string
                          doneBytes:
                            description: doneBytes is the number of bytes that have arrived. Populated by the hub.
                            maximum: 4611686018427387904
                            minimum: 0
                            type: integer
                            format: int64
                          totalBytes:
                            description: totalBytes is the size of the message before encoding. Populated by the
                              hub.
                            maximum: 4611686018427387904
                            minimum: 0
                            type: integer
                            format: int64
                          bytesPerSecond:
                            description: bytesPerSecond is the rate at which doneBytes is growing. Populated by
                              the hub.
                            maximum: 4611686018427387904
                            minimum: 0
                            type: integer
                            format: int64
                          secondsLeft:
                            description: secondsLeft is the estimated time remaining at that rate. Populated by
                              the hub.
                            maximum: 4611686018427387904
                            minimum: 0
                            type: integer
                            format: int64
                        required:
                          - direction
                          - doneBytes
                          - totalBytes
                        type: object
                      remainingReplies:
                        description: remainingReplies is what the owner's approval of the project had left for other
                          runs when it admitted this one. Populated by the hub.
                        maximum: 4611686018427387904
                        minimum: 0
                        type: integer
                        format: int64
                      override:
                        description: override is the zero-based index of the cluster's entry in spec.client.overrides,
                          if one matches. Populated by the hub.
                        maximum: 2147483647
                        minimum: 0
                        type: integer
                        format: int32
                      processes:
                        description: processes is the number of ranks of the cluster's client, if that differs from
                          spec.client.processes. Populated by the hub.
                        maximum: 2147483647
                        minimum: 0
                        type: integer
                        format: int32
                    required:
                      - name
                      - state
                    type: object
                  maxItems: 1000
                  type: array
                  x-kubernetes-list-map-keys:
                    - name
                  x-kubernetes-list-type: map
                metrics:
                  description: 'metrics contains up to ten entries, oldest first: those of the stored model, and
                    the most recent ones. Populated by the hub.'
                  items:
                    properties:
                      round:
                        description: round is the round that produced the metrics. Populated by the hub.
                        maximum: 2147483647
                        minimum: 0
                        type: integer
                        format: int32
                      phase:
                        description: 'phase is the phase of the round that produced the metrics. Possible values:
                          Train, Evaluate, ServerEvaluate. Populated by the hub.'
                        enum:
                          - Train
                          - Evaluate
                          - ServerEvaluate
                        type: string
                      values:
                        description: values are the metrics by name, as decimal numbers. Populated by the hub.
                        additionalProperties:
                          maxLength: 32
                          type: string
                        maxProperties: 64
                        type: object
                      coverage:
                        description: coverage says how many members the metrics cover. It is absent if they cover
                          all, and none of them has joined late. Populated by the hub.
                        properties:
                          members:
                            description: members is the number of members until this round. Populated by the hub.
                            maximum: 2147483647
                            minimum: 0
                            type: integer
                            format: int32
                          replied:
                            description: replied is the number of members whose reply has counted. Populated by
                              the hub.
                            maximum: 2147483647
                            minimum: 0
                            type: integer
                            format: int32
                          byMetric:
                            description: byMetric is that number for each metric that some of the replies did not
                              have. Populated by the hub.
                            additionalProperties:
                              maximum: 2147483647
                              minimum: 0
                              type: integer
                              format: int32
                            maxProperties: 64
                            type: object
                        required:
                          - members
                          - replied
                        type: object
                    required:
                      - round
                      - phase
                    type: object
                  maxItems: 10
                  type: array
                  x-kubernetes-list-map-keys:
                    - round
                    - phase
                  x-kubernetes-list-type: map
                privacy:
                  description: privacy is set once a private dataset's gate has added noise. Populated by the hub.
                  properties:
                    noise:
                      description: 'noise indicates whether the clusters shared the noise of the last update. Possible
                        values: Shared, NotShared. Populated by the hub.'
                      enum:
                        - Shared
                        - NotShared
                      type: string
                    reason:
                      description: 'reason is a machine-readable reason for that. Possible values: OwnersAgreed,
                        EqualSizes, NoSecureAggregation, OlderGate, DatasetNotPrivate, MembersNotKnown, UpdatesRounded,
                        OwnerNotAgreed, SettingsChanged, ClippingDiffers. Populated by the hub.'
                      enum:
                        - OwnersAgreed
                        - EqualSizes
                        - NoSecureAggregation
                        - OlderGate
                        - DatasetNotPrivate
                        - MembersNotKnown
                        - UpdatesRounded
                        - OwnerNotAgreed
                        - SettingsChanged
                        - ClippingDiffers
                      type: string
                    message:
                      description: message is a human-readable explanation that lists the clusters and the next
                        step. Populated by the hub.
                      default: ''
                      maxLength: 32768
                      type: string
                    intervals:
                      description: intervals are the noise intervals of the last evaluation and of the stored model.
                        Populated by the hub.
                      items:
                        properties:
                          round:
                            description: round is the round in which the metric was measured. Populated by the hub.
                            maximum: 2147483647
                            minimum: 0
                            type: integer
                            format: int32
                          metric:
                            description: metric is the name of the metric. Populated by the hub.
                            maxLength: 128
                            type: string
                          low:
                            description: low is the lower limit, as a decimal number. Populated by the hub.
                            maxLength: 32
                            type: string
                          high:
                            description: high is the upper limit, as a decimal number. Populated by the hub.
                            maxLength: 32
                            type: string
                        required:
                          - round
                          - metric
                          - low
                          - high
                        type: object
                      maxItems: 32
                      type: array
                      x-kubernetes-list-map-keys:
                        - round
                        - metric
                      x-kubernetes-list-type: map
                  required:
                    - noise
                    - reason
                  type: object
                model:
                  description: model is the last stored model. Populated by the hub.
                  properties:
                    uri:
                      description: uri is the location of the stored model. Populated by the hub.
                      maxLength: 2048
                      type: string
                    sha256:
                      description: sha256 is the SHA-256 of the model's file. Populated by the hub.
                      maxLength: 64
                      pattern: ^[0-9a-f]{64}$
                      type: string
                    round:
                      description: round is the round that produced the model. Populated by the hub.
                      maximum: 2147483647
                      minimum: 0
                      type: integer
                      format: int32
                  required:
                    - uri
                    - sha256
                    - round
                  type: object
                earlierModel:
                  description: earlierModel is the model from before the current run or retry. It is set until that
                    run stores its own. Populated by the hub.
                  properties:
                    uri:
                      description: uri is the location of the stored model. Populated by the hub.
                      maxLength: 2048
                      type: string
                    sha256:
                      description: sha256 is the SHA-256 of the model's file. Populated by the hub.
                      maxLength: 64
                      pattern: ^[0-9a-f]{64}$
                      type: string
                    round:
                      description: round is the round that produced the model. Populated by the hub.
                      maximum: 2147483647
                      minimum: 0
                      type: integer
                      format: int32
                  required:
                    - uri
                    - sha256
                    - round
                  type: object
                app:
                  description: app describes the app that the training uses. Populated by the hub.
                  properties:
                    digest:
                      description: digest is the SHA-256 of the packed app. Populated by the hub.
                      maxLength: 71
                      pattern: ^sha256:[0-9a-f]{64}$
                      type: string
                    packageStore:
                      description: packageStore is the location of the app's wheels and files, if its lock file
                        lists any. Populated by the hub.
                      properties:
                        claim:
                          description: claim is the PVC in the training's namespace. Populated by the hub.
                          maxLength: 256
                          type: string
                        image:
                          description: image is the image of the pod through which `hanse apply` uploads packages.
                            Populated by the hub.
                          maxLength: 1024
                          type: string
                        processors:
                          description: processors are the CPU architectures of the hub, which comes first, and of
                            the selected clusters. Populated by the hub.
                          items:
                            maxLength: 128
                            type: string
                          maxItems: 8
                          type: array
                          x-kubernetes-list-type: atomic
                        pythons:
                          description: pythons are the Python versions in the images of the hub and of the selected
                            clusters. Populated by the hub.
                          items:
                            maxLength: 256
                            type: string
                          maxItems: 8
                          type: array
                          x-kubernetes-list-type: atomic
                      required:
                        - claim
                        - image
                      type: object
                  required:
                    - digest
                  type: object
                transfer:
                  description: transfer reports how much data has been transferred since the start. Populated by
                    the hub.
                  properties:
                    bytesUp:
                      description: bytesUp is the number of bytes that edges have sent to the hub. Populated by
                        the hub.
                      default: 0
                      maximum: 4611686018427387904
                      minimum: 0
                      type: integer
                      format: int64
                    bytesDown:
                      description: bytesDown is the number of bytes that the hub has sent to edges. Populated by
                        the hub.
                      default: 0
                      maximum: 4611686018427387904
                      minimum: 0
                      type: integer
                      format: int64
                  type: object
                phaseSeconds:
                  description: phaseSeconds is the number of seconds spent in each phase. Populated by the hub.
                  additionalProperties:
                    maxLength: 42
                    pattern: ^[0-9]{1,18}(\.[0-9]{1,18})?([eE][-+]?[0-9]{1,2})?$
                    type: string
                  maxProperties: 32
                  type: object
                specDigest:
                  description: specDigest identifies the spec of the current or last run, if spec.retrainPolicy
                    is OnChange. A new run starts if the spec has a different digest after the end. Populated by
                    the hub.
                  maxLength: 71
                  pattern: ^sha256:[0-9a-f]{64}$
                  type: string
                fixedSpecDigest:
                  description: fixedSpecDigest identifies the fields of that spec that cannot change during a run.
                    As long as they stay the same, a failed run keeps its rounds for a retry. Populated by the hub.
                  maxLength: 71
                  pattern: ^sha256:[0-9a-f]{64}$
                  type: string
                originalUid:
                  description: originalUid is the uid from before an import or a restore, by which the journal and
                    the edges identify the training. Populated by the hub.
                  maxLength: 128
                  type: string
                originalCreatedAt:
                  description: originalCreatedAt is the creationTimestamp from before an import or a restore. Certificates
                    that were issued since then are valid. Populated by the hub.
                  format: date-time
                  type: string
                run:
                  description: run describes the current run. It is absent during the first run. Populated by the
                    hub.
                  properties:
                    number:
                      description: number is the number of this run. The first change of the spec starts run 2.
                        Populated by the hub.
                      maximum: 2147483647
                      minimum: 2
                      type: integer
                      format: int32
                    createdAt:
                      description: createdAt is the time at which the hub observed the change. Populated by the
                        hub.
                      format: date-time
                      type: string
                    lastCompletedModel:
                      description: lastCompletedModel is the model of the last earlier run that completed. Populated
                        by the hub.
                      properties:
                        uri:
                          description: uri is the location of the stored model. Populated by the hub.
                          maxLength: 2048
                          type: string
                        sha256:
                          description: sha256 is the SHA-256 of the model's file. Populated by the hub.
                          maxLength: 64
                          pattern: ^[0-9a-f]{64}$
                          type: string
                        round:
                          description: round is the round that produced the model. Populated by the hub.
                          maximum: 2147483647
                          minimum: 0
                          type: integer
                          format: int32
                      required:
                        - uri
                        - sha256
                        - round
                      type: object
                  required:
                    - number
                    - createdAt
                  type: object
                retry:
                  description: retry is the highest spec.retry that the hub has observed. A failed training cannot
                    be retried if this field is absent. Populated by the hub.
                  maximum: 2147483647
                  minimum: 0
                  type: integer
                  format: int32
                summary:
                  description: summary contains the values of kubectl's columns. Populated by the hub.
                  properties:
                    round:
                      description: round is the current and the total number of rounds, such as 7/20. Populated
                        by the hub.
                      maxLength: 32
                      type: string
                    clusters:
                      description: clusters is the number of participating clusters out of those selected or required,
                        such as 4/5. Populated by the hub.
                      maxLength: 32
                      type: string
                    metric:
                      description: metric is the main metric, such as accuracy=0.812. Once the training has ended,
                        it is that of the stored model. Populated by the hub.
                      maxLength: 256
                      type: string
                    reason:
                      description: reason is the reason of the condition that explains the phase. Populated by the
                        hub.
                      maxLength: 128
                      type: string
                  type: object
              type: object
              default:
                observedGeneration: -1
          x-kubernetes-validations:
            - rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (!has(oldSelf.status) || !has(oldSelf.status.completedAt)
                || !has(self.spec.strategy) || !has(oldSelf.spec.strategy) || self.spec.strategy.rounds == oldSelf.spec.strategy.rounds)
              message: a training that has ended takes no more rounds; create another FederatedTraining instead
              fieldPath: .spec.strategy.rounds
            - rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (!has(oldSelf.status) || !has(oldSelf.status.phase)
                || (oldSelf.status.phase in ['Pending', 'Waiting'] && !has(oldSelf.status.startedAt)) || self.spec.app
                == oldSelf.spec.app)
              message: app cannot change after the training has started, nor can the number of rounds of its own
                ServerApp, which takes it when it starts; create another FederatedTraining instead
              fieldPath: .spec.app
            - fieldPath: .spec.stop
              message: a training that was stopped stays stopped; create another FederatedTraining to train again
              rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (self.spec.stop || !oldSelf.spec.stop)
            - fieldPath: .spec.strategy
              message: strategy cannot be added or removed after creation; create another FederatedTraining instead
              rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (has(self.spec.strategy) == has(oldSelf.spec.strategy))
            - fieldPath: .spec.strategy.rounds
              message: rounds cannot be raised where privacy.differentialPrivacy.epsilon is a promise for the whole
                training; create another FederatedTraining instead
              rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (!has(self.spec.privacy.differentialPrivacy) || !has(self.spec.privacy.differentialPrivacy.epsilon)
                || !has(self.spec.strategy) || !has(oldSelf.spec.strategy) || self.spec.strategy.rounds == oldSelf.spec.strategy.rounds)
            - rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (self.spec.dataset == oldSelf.spec.dataset)
              message: dataset cannot change after creation; create another FederatedTraining instead
              fieldPath: .spec.dataset
            - rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (self.spec.privacy == oldSelf.spec.privacy)
              message: privacy cannot change after creation; create another FederatedTraining instead
              fieldPath: .spec.privacy
            - rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (has(self.spec.confidential) == has(oldSelf.spec.confidential)
                && (!has(self.spec.confidential) || self.spec.confidential == oldSelf.spec.confidential))
              message: confidential cannot change after creation; create another FederatedTraining instead
              fieldPath: .spec.confidential
            - rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (has(self.spec.retrain) == has(oldSelf.spec.retrain)
                && (!has(self.spec.retrain) || self.spec.retrain == oldSelf.spec.retrain))
              message: retrain cannot change after creation; create another FederatedTraining instead
              fieldPath: .spec.retrain
            - fieldPath: .spec.strategy.rounds
              message: rounds can be raised, not lowered; to end sooner, set spec.stop
              rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (!has(self.spec.strategy) || !has(oldSelf.spec.strategy)
                || self.spec.strategy.rounds >= oldSelf.spec.strategy.rounds)
            - fieldPath: .spec.strategy.rounds
              message: FedBuff takes its number of versions when it starts; create another FederatedTraining instead
              rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (!has(self.spec.strategy) || !has(oldSelf.spec.strategy)
                || self.spec.strategy.rounds == oldSelf.spec.strategy.rounds || self.spec.strategy.name != 'FedBuff')
            - rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (!has(self.spec.strategy) || !has(oldSelf.spec.strategy)
                || self.spec.strategy.name == oldSelf.spec.strategy.name)
              message: name cannot change after creation; create another FederatedTraining instead
              fieldPath: .spec.strategy.name
            - rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (has(self.spec.clusters.trainOnly) == has(oldSelf.spec.clusters.trainOnly)
                && (!has(self.spec.clusters.trainOnly) || self.spec.clusters.trainOnly == oldSelf.spec.clusters.trainOnly))
              message: trainOnly cannot change after creation; create another FederatedTraining instead
              fieldPath: .spec.clusters.trainOnly
            - rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (has(self.spec.client.image) == has(oldSelf.spec.client.image)
                && (!has(self.spec.client.image) || self.spec.client.image == oldSelf.spec.client.image))
              message: image cannot change after creation; create another FederatedTraining instead
              fieldPath: .spec.client.image
            - rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (has(self.spec.client.processes) == has(oldSelf.spec.client.processes)
                && (!has(self.spec.client.processes) || self.spec.client.processes == oldSelf.spec.client.processes))
              message: processes cannot change after creation; create another FederatedTraining instead
              fieldPath: .spec.client.processes
            - rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (has(self.spec.server.image) == has(oldSelf.spec.server.image)
                && (!has(self.spec.server.image) || self.spec.server.image == oldSelf.spec.server.image))
              message: image cannot change after creation; create another FederatedTraining instead
              fieldPath: .spec.server.image
            - rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (has(self.spec.server.data) == has(oldSelf.spec.server.data)
                && (!has(self.spec.server.data) || self.spec.server.data == oldSelf.spec.server.data))
              message: data cannot change after creation; create another FederatedTraining instead
              fieldPath: .spec.server.data
            - rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (has(self.spec.model.store) == has(oldSelf.spec.model.store)
                && (!has(self.spec.model.store) || self.spec.model.store == oldSelf.spec.model.store))
              message: store cannot change after creation; create another FederatedTraining instead
              fieldPath: .spec.model.store
            - rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (has(self.spec.model.endpoint) == has(oldSelf.spec.model.endpoint)
                && (!has(self.spec.model.endpoint) || self.spec.model.endpoint == oldSelf.spec.model.endpoint))
              message: endpoint cannot change after creation; create another FederatedTraining instead
              fieldPath: .spec.model.endpoint
            - rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (has(self.spec.model.credentials) == has(oldSelf.spec.model.credentials)
                && (!has(self.spec.model.credentials) || self.spec.model.credentials == oldSelf.spec.model.credentials))
              message: credentials cannot change after creation; create another FederatedTraining instead
              fieldPath: .spec.model.credentials
            - rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (has(self.spec.model.from) == has(oldSelf.spec.model.from)
                && (!has(self.spec.model.from) || self.spec.model.from == oldSelf.spec.model.from))
              message: from cannot change after creation; create another FederatedTraining instead
              fieldPath: .spec.model.from
            - rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (has(self.spec.model.keep) == has(oldSelf.spec.model.keep)
                && (!has(self.spec.model.keep) || self.spec.model.keep == oldSelf.spec.model.keep))
              message: keep cannot change after creation; create another FederatedTraining instead
              fieldPath: .spec.model.keep
            - rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (has(self.spec.model.stopAfterRoundsWithoutGain) ==
                has(oldSelf.spec.model.stopAfterRoundsWithoutGain) && (!has(self.spec.model.stopAfterRoundsWithoutGain)
                || self.spec.model.stopAfterRoundsWithoutGain == oldSelf.spec.model.stopAfterRoundsWithoutGain))
              message: stopAfterRoundsWithoutGain cannot change after creation; create another FederatedTraining
                instead
              fieldPath: .spec.model.stopAfterRoundsWithoutGain
            - rule: (has(oldSelf.status) && has(oldSelf.status.completedAt) && has(oldSelf.spec.retrainPolicy) &&
                oldSelf.spec.retrainPolicy == 'OnChange') || (has(self.spec.communication.updatePrecision) == has(oldSelf.spec.communication.updatePrecision)
                && (!has(self.spec.communication.updatePrecision) || self.spec.communication.updatePrecision ==
                oldSelf.spec.communication.updatePrecision))
              message: updatePrecision cannot change after creation; create another FederatedTraining instead
              fieldPath: .spec.communication.updatePrecision

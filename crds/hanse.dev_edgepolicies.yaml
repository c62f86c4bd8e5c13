# Made by `make generate`; change the models in federation/api instead.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: edgepolicies.hanse.dev
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
  annotations:
    hanse.dev/version: 0.14.0
spec:
  group: hanse.dev
  names:
    kind: EdgePolicy
    listKind: EdgePolicyList
    plural: edgepolicies
    singular: edgepolicy
    shortNames:
      - epol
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
        - name: Enforced
          type: string
          jsonPath: .status.conditions[?(@.type=="Enforced")].status
        - name: Reason
          type: string
          jsonPath: .status.conditions[?(@.type=="Enforced")].reason
        - name: Awaiting-Approval
          type: string
          jsonPath: .status.awaitingApproval
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          type: object
          description: EdgePolicy specifies which trainings a data owner allows on an edge. Without one, nothing
            runs.
          properties:
            apiVersion:
              type: string
              description: apiVersion is hanse.dev/v1alpha1.
            kind:
              type: string
              description: kind is EdgePolicy.
            metadata:
              type: object
              properties:
                name:
                  type: string
                  maxLength: 63
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
            spec:
              description: spec contains the owner's rules. Can be updated at any time.
              properties:
                publish:
                  description: 'publish specifies what the hub shows of these rules. Summary shows what may leave
                    and the kinds of conditions, but not the trainings, apps, keys, images and hours that they list.
                    Requirements also shows the allowed images and packages, so that `hanse apply` can check them.
                    Defaults to Summary. Possible values: Summary, Requirements, Nothing. Can be updated at any
                    time.'
                  enum:
                    - Summary
                    - Requirements
                    - Nothing
                  type: string
                  nullable: true
                rules:
                  description: rules are the owner's rules. A training runs if one allows it and none denies it.
                    Limited to 64 items. Can be updated at any time.
                  items:
                    properties:
                      name:
                        description: name is the name of the rule, which appears in status messages. Required. Limited
                          to 63 characters. Can be updated at any time.
                        maxLength: 63
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                      effect:
                        description: 'effect specifies whether a matching training is allowed or denied. Possible
                          values: Allow, Deny. Defaults to "Allow". Can be updated at any time.'
                        enum:
                          - Allow
                          - Deny
                        type: string
                        nullable: true
                      serve:
                        description: 'serve specifies whether the models of matching trainings may be served at
                          this edge. Deny takes precedence over other rules. If unset, the rule does not allow serving.
                          Possible values: Allow, Deny. Can be updated at any time.'
                        enum:
                          - Allow
                          - Deny
                        type: string
                        nullable: true
                      serveTls:
                        description: serveTls makes model servers use mutual TLS (mTLS), so that callers need a
                          client certificate. If unset, they use HTTP. If several rules with it select a training,
                          the first by the names of policy and rule applies. Can be updated at any time.
                        properties:
                          secretName:
                            description: secretName is the name of a Secret in the agent's namespace with tls.crt,
                              tls.key and ca.crt. Callers need a certificate that is signed by ca.crt. The app's
                              code can read the Secret. Required. Limited to 253 characters. Can be updated at any
                              time.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                        required:
                          - secretName
                        type: object
                        x-kubernetes-validations:
                          - fieldPath: .secretName
                            message: apps can read this Secret, and names that begin with hanse- are Hanse's own;
                              choose another
                            rule: '!self.secretName.startsWith(''hanse-'')'
                        nullable: true
                      trainings:
                        description: trainings are the trainings that match. Defaults to all trainings. Limited
                          to 64 items. Can be updated at any time.
                        items:
                          properties:
                            hub:
                              description: hub is a pattern for the hub's name, in which * matches any string. Defaults
                                to "*". Limited to 253 characters. Can be updated at any time.
                              maxLength: 253
                              minLength: 1
                              type: string
                              nullable: true
                            namespace:
                              description: namespace is a pattern for the training's namespace, in which * matches
                                any string. Defaults to "*". Limited to 253 characters. Can be updated at any time.
                              maxLength: 253
                              minLength: 1
                              type: string
                              nullable: true
                            name:
                              description: name is a pattern for the training's name, in which * matches any string.
                                Defaults to "*". Limited to 253 characters. Can be updated at any time.
                              maxLength: 253
                              minLength: 1
                              type: string
                              nullable: true
                          type: object
                        maxItems: 64
                        type: array
                        x-kubernetes-list-type: atomic
                        nullable: true
                      creators:
                        description: creators are patterns of the hub's users who created a training, which the
                          edge cannot verify. Defaults to all users. A training without a recorded creator matches
                          only a rule that denies. Limited to 64 items. Can be updated at any time.
                        items:
                          maxLength: 253
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                        x-kubernetes-list-type: set
                        nullable: true
                      purposes:
                        description: purposes are patterns of a training's spec.purpose. Defaults to all purposes.
                          A training without a purpose matches only a rule that denies. Limited to 64 items. Can
                          be updated at any time.
                        items:
                          maxLength: 253
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                        x-kubernetes-list-type: set
                        nullable: true
                      datasets:
                        description: datasets are the datasets that match, by spec.name. Defaults to all datasets.
                          Limited to 256 items. Can be updated at any time.
                        items:
                          maxLength: 63
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                          type: string
                        maxItems: 256
                        type: array
                        x-kubernetes-list-type: set
                        nullable: true
                      apps:
                        description: apps specifies which apps match. Defaults to all apps. Can be updated at any
                          time.
                        properties:
                          digests:
                            description: digests are the digests of apps. If unset, every app matches. Limited to
                              256 items. Can be updated at any time.
                            items:
                              maxLength: 71
                              pattern: ^sha256:[0-9a-f]{64}$
                              type: string
                            maxItems: 256
                            type: array
                            x-kubernetes-list-type: set
                            nullable: true
                          signedBy:
                            description: signedBy are names of public keys in the ConfigMap hanse-signing-keys,
                              whose entries are called NAME or NAME.pub. One must have signed the app, and none
                              rejected it. A hub can withhold signatures and rejections, so deny an app by its digest.
                              If unset, no signature is needed. Limited to 32 items. Can be updated at any time.
                            items:
                              maxLength: 63
                              minLength: 1
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                              type: string
                            maxItems: 32
                            type: array
                            x-kubernetes-list-type: set
                            nullable: true
                        type: object
                        x-kubernetes-validations:
                          - message: is empty; give digests or signedBy, or leave it out to restrict nothing
                            rule: has(self.digests) || has(self.signedBy)
                        nullable: true
                      images:
                        description: images are patterns of client images in which * matches any string, for example
                          *@sha256:* for images pinned by digest. If unset, all images match, but in a rule with
                          apps.digests or apps.signedBy only the edge's own client image. Limited to 64 items. Can
                          be updated at any time.
                        items:
                          maxLength: 1024
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                        x-kubernetes-list-type: set
                        nullable: true
                      packages:
                        description: 'packages limits the packages and files that an app may bring. If unset, an
                          app may bring any, unless the rule has images or apps.signedBy and no apps.digests: then
                          it may bring none. Can be updated at any time.'
                        properties:
                          names:
                            description: names are patterns of the allowed packages, in which * matches any string.
                              Each package of the lock must match, also one that the image has. An empty list allows
                              none. If unset, all packages are allowed. Limited to 512 items. Can be updated at
                              any time.
                            items:
                              maxLength: 253
                              minLength: 1
                              type: string
                            maxItems: 512
                            type: array
                            x-kubernetes-list-type: set
                            nullable: true
                          maximumSize:
                            description: maximumSize is the maximum total size of an app's wheels and files, in
                              bytes. A value of 0 forbids them. Limited to 31 characters. Can be updated at any
                              time.
                            anyOf:
                              - type: integer
                              - type: string
                            maxLength: 31
                            pattern: ^[0-9]{1,18}(\.[0-9]{1,9})?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            nullable: true
                          fromHub:
                            description: fromHub are the hashes of the wheels that may come from the hub. All others
                              must be in the client's image or come from the edge's mirror. If unset, any wheel
                              may come from the hub, but none if the rule has privacy.trainer. Limited to 512 items.
                              Can be updated at any time.
                            items:
                              maxLength: 71
                              pattern: ^sha256:[0-9a-f]{64}$
                              type: string
                            maxItems: 512
                            type: array
                            x-kubernetes-list-type: set
                            nullable: true
                        type: object
                        x-kubernetes-validations:
                          - message: is empty; give names, maximumSize or fromHub, or leave it out to restrict nothing
                            rule: has(self.names) || has(self.maximumSize) || has(self.fromHub)
                        nullable: true
                      runConfig:
                        description: runConfig fixes or limits the app's settings. If unset, the hub chooses them,
                          even for an app that the rule trusts by digest or signature. Can be updated at any time.
                        properties:
                          fixed:
                            description: fixed are settings that a training must set to exactly these values. Limited
                              to 256 entries. Can be updated at any time.
                            additionalProperties:
                              maxItems: 0
                              maxLength: 4096
                              maxProperties: 0
                              x-kubernetes-preserve-unknown-fields: true
                            maxProperties: 256
                            type: object
                            nullable: true
                          choices:
                            description: choices are settings that a training must set to one of these strings.
                              Limited to 64 items. Can be updated at any time.
                            items:
                              properties:
                                name:
                                  description: name is the setting's key in the run config. Required. Limited to
                                    253 characters. Can be updated at any time.
                                  maxLength: 253
                                  minLength: 1
                                  type: string
                                values:
                                  description: values are the allowed strings. Required. Limited to 64 items. Can
                                    be updated at any time.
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
                            maxItems: 64
                            type: array
                            x-kubernetes-list-map-keys:
                              - name
                            x-kubernetes-list-type: map
                            nullable: true
                          ranges:
                            description: ranges are settings that a training must set to a number within a range.
                              Limited to 64 items. Can be updated at any time.
                            items:
                              properties:
                                name:
                                  description: name is the setting's key in the run config. Required. Limited to
                                    253 characters. Can be updated at any time.
                                  maxLength: 253
                                  minLength: 1
                                  type: string
                                minimum:
                                  description: minimum is the smallest allowed number. Limited to 38 characters.
                                    Can be updated at any time.
                                  maxLength: 38
                                  pattern: ^-?[0-9]{1,18}(\.[0-9]{1,18})?$
                                  type: string
                                  nullable: true
                                maximum:
                                  description: maximum is the largest allowed number. Limited to 38 characters.
                                    Can be updated at any time.
                                  maxLength: 38
                                  pattern: ^-?[0-9]{1,18}(\.[0-9]{1,18})?$
                                  type: string
                                  nullable: true
                              required:
                                - name
                              type: object
                              x-kubernetes-validations:
                                - message: is empty; give minimum or maximum, or leave it out to restrict nothing
                                  rule: has(self.minimum) || has(self.maximum)
                            maxItems: 64
                            type: array
                            x-kubernetes-list-map-keys:
                              - name
                            x-kubernetes-list-type: map
                            nullable: true
                          free:
                            description: free are patterns of the other settings that a training may set; * matches
                              any string. Limited to 256 items. Can be updated at any time.
                            items:
                              maxLength: 253
                              minLength: 1
                              type: string
                            maxItems: 256
                            type: array
                            x-kubernetes-list-type: set
                            nullable: true
                        type: object
                        nullable: true
                      strategies:
                        description: strategies are the strategies that match, by name. Defaults to all strategies,
                          including an app's own ServerApp. Limited to 64 items. Can be updated at any time.
                        items:
                          maxLength: 128
                          minLength: 1
                          type: string
                        maxItems: 64
                        type: array
                        x-kubernetes-list-type: set
                        nullable: true
                      privacy:
                        description: privacy specifies the privacy protections that a training must promise. If
                          unset, none are required. Can be updated at any time.
                        properties:
                          differentialPrivacy:
                            description: differentialPrivacy is the differential privacy that a training must promise.
                              Can be updated at any time.
                            properties:
                              maximumEpsilon:
                                description: maximumEpsilon is the largest privacy budget that is accepted. A training
                                  that promises none does not match. Limited to 42 characters. Can be updated at
                                  any time.
                                maxLength: 42
                                pattern: ^[0-9]{1,18}(\.[0-9]{1,18})?([eE][-+]?[0-9]{1,2})?$
                                type: string
                                nullable: true
                            type: object
                            x-kubernetes-validations:
                              - message: is empty; give maximumEpsilon, or leave it out to restrict nothing
                                rule: has(self.maximumEpsilon)
                            nullable: true
                          secureAggregation:
                            description: secureAggregation refuses matching trainings that do not use secure aggregation,
                              even if another rule allows them. If unset, the gate trusts the hub's list of the
                              members of a sum. Can be updated at any time.
                            properties:
                              knownMembers:
                                description: 'knownMembers is the number of known gates, including this one, that
                                  must be in each sum with its update. Each entry of the ConfigMap hanse-known-members
                                  has one key from `hanse gate key`; all owners should list the same. If a round
                                  asks n of them, (n + knownMembers) / 2, rounded down, must stay to its end. Set
                                  it to the number of all members: with fewer, the hub can subtract two rounds.
                                  Above 7, a round takes longer in large federations. Unless the rule has an egress
                                  policy (release), metrics leave only in the last round, with 4 decimals. A new
                                  or edited rule must set it, so the default applies only to stored rules. Defaults
                                  to 3. Must be between 3 and 100. Can be updated at any time.'
                                maximum: 100
                                minimum: 3
                                type: integer
                                format: int32
                                nullable: true
                            type: object
                            nullable: true
                          attestation:
                            description: 'attestation refuses matching trainings without spec.confidential, even
                              if another rule allows them. The gate verifies their aggregators against the ConfigMap
                              hanse-aggregators: see `hanse gate evidence`. The ServerApp reads the updates, so
                              list the allowed apps too. Can be updated at any time.'
                            properties:
                              knownMembers:
                                description: knownMembers is the number of gates in the hanse-known-members ConfigMap,
                                  including this one, that must have an update among those that the ServerApp gets
                                  together. With fewer the training fails, as FedBuff and ServerApps of the older
                                  API do. Above 1, the gate also refuses a restarted aggregator. Defaults to 3.
                                  Must be between 1 and 100. Can be updated at any time.
                                maximum: 100
                                minimum: 1
                                type: integer
                                format: int32
                                nullable: true
                            type: object
                            nullable: true
                          trainer:
                            description: 'trainer enables DP-SGD: the owner trusts the rule''s apps to clip each
                              person''s gradient. On a private dataset, such an app runs once, and the gate adds
                              noise to its sum. Unlike usual DP-SGD, each round is one step on everyone''s data.
                              Other datasets are refused, and so are trainings under release.filters. The rule needs
                              apps, and images without *. If unset, a private dataset uses sample-and-aggregate.
                              Possible values: Reviewed. Can be updated at any time.'
                            enum:
                              - Reviewed
                            type: string
                            nullable: true
                        type: object
                        x-kubernetes-validations:
                          - message: is empty; give differentialPrivacy, secureAggregation, attestation or trainer,
                              or leave it out to restrict nothing
                            rule: has(self.differentialPrivacy) || has(self.secureAggregation) || has(self.attestation)
                              || has(self.trainer)
                        nullable: true
                      limits:
                        description: limits specifies the maximum resources that a training may use. If unset, there
                          is no limit. Can be updated at any time.
                        properties:
                          cpu:
                            description: cpu is the maximum CPU that a client may use, in cores. Limited to 31 characters.
                              Can be updated at any time.
                            anyOf:
                              - type: integer
                              - type: string
                            maxLength: 31
                            pattern: ^[0-9]{1,18}(\.[0-9]{1,9})?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            nullable: true
                          memory:
                            description: memory is the maximum memory that a client may use, in bytes. Limited to
                              31 characters. Can be updated at any time.
                            anyOf:
                              - type: integer
                              - type: string
                            maxLength: 31
                            pattern: ^[0-9]{1,18}(\.[0-9]{1,9})?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            nullable: true
                          gpus:
                            description: gpus is the maximum number of GPUs that a client may use. Every extended
                              resource counts as one. Must be between 0 and 1024. Can be updated at any time.
                            maximum: 1024
                            minimum: 0
                            type: integer
                            format: int32
                            nullable: true
                          rounds:
                            description: rounds is the maximum number of rounds that a training may declare. It
                              does not limit what the app actually does. Must be between 1 and 1000000. Can be updated
                              at any time.
                            maximum: 1000000
                            minimum: 1
                            type: integer
                            format: int32
                            nullable: true
                          egressBytesPerDay:
                            description: egressBytesPerDay is the maximum number of bytes that all trainings under
                              this rule together may send per day (UTC). If several rules allow a training, the
                              lowest limit applies. Limited to 31 characters. Can be updated at any time.
                            anyOf:
                              - type: integer
                              - type: string
                            maxLength: 31
                            pattern: ^[0-9]{1,18}(\.[0-9]{1,9})?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            nullable: true
                          minimumExamples:
                            description: minimumExamples is the minimum number of examples that a dataset must have.
                              Must be between 1 and 9007199254740992. Can be updated at any time.
                            maximum: 9007199254740992
                            minimum: 1
                            type: integer
                            format: int64
                            nullable: true
                          replicas:
                            description: replicas is the maximum number of pods for each model service. A service
                              that requests more gets this number. If several rules select its training, the lowest
                              limit applies. Must be between 1 and 1000. Can be updated at any time.
                            maximum: 1000
                            minimum: 1
                            type: integer
                            format: int32
                            nullable: true
                          idleSeconds:
                            description: idleSeconds requires a training to set spec.client.stopAfterIdleSeconds
                              to this value or less, and refuses one whose client cannot be stopped. It applies
                              to every training that the rule selects, whichever rule allows it. Must be between
                              1 and 86400. Can be updated at any time.
                            maximum: 86400
                            minimum: 1
                            type: integer
                            format: int32
                            nullable: true
                        type: object
                        x-kubernetes-validations:
                          - message: is empty; give cpu, memory, gpus, rounds, egressBytesPerDay, minimumExamples,
                              replicas or idleSeconds, or leave it out to restrict nothing
                            rule: has(self.cpu) || has(self.memory) || has(self.gpus) || has(self.rounds) || has(self.egressBytesPerDay)
                              || has(self.minimumExamples) || has(self.replicas) || has(self.idleSeconds)
                        nullable: true
                      queue:
                        description: queue lets Kueue decide when clients run. Without Kueue they run immediately,
                          and the policy's status says QueueIgnored. A standalone edge refuses the training. If
                          several rules with a queue allow a training, the first by the names of policy and rule
                          applies. A change moves clients when they wait. With sample-and-aggregate, one Job holds
                          the quota of all copies of the app with pods that are never scheduled. That does not work
                          alongside a LocalQueue named default. Can be updated at any time.
                        properties:
                          name:
                            description: 'name is a LocalQueue in the agent''s namespace. Its ClusterQueue must
                              cover all that clients request: cpu, memory and their GPUs. Required. Limited to 63
                              characters. Can be updated at any time.'
                            maxLength: 63
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                          priorityClass:
                            description: priorityClass is a WorkloadPriorityClass. If unset, the priority of the
                              pod applies. Limited to 63 characters. Can be updated at any time.
                            maxLength: 63
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                            nullable: true
                        required:
                          - name
                        type: object
                        nullable: true
                      release:
                        description: release is the egress policy, which specifies what may leave the edge. If unset,
                          everything that the app sends leaves. Can be updated at any time.
                        properties:
                          limitsFrom:
                            description: 'limitsFrom makes the gate enforce the spec.statement that the owner has
                              approved. Each training that the rule selects then waits for such an approval, which
                              covers many runs of its project. The other fields are ceilings, and those about arrays,
                              replies, metrics and the deadline have no defaults. Possible values: Approval. Can
                              be updated at any time.'
                            enum:
                              - Approval
                            type: string
                            nullable: true
                          arrays:
                            description: arrays are the arrays that may leave in replies to train messages, by name,
                              where * matches any string. They keep the shape and type that the hub sent. The hub
                              gets its other arrays back unchanged. Limited to 256 items. Can be updated at any
                              time.
                            items:
                              maxLength: 253
                              minLength: 1
                              type: string
                            maxItems: 256
                            type: array
                            x-kubernetes-list-type: set
                            nullable: true
                          maximumArrayBytes:
                            description: maximumArrayBytes is the maximum size of these arrays' values in one reply,
                              in bytes. Because the hub chooses the shapes, set it to the size of the model that
                              you expect. Defaults to "1Mi". Limited to 31 characters. Can be updated at any time.
                            anyOf:
                              - type: integer
                              - type: string
                            maxLength: 31
                            pattern: ^[0-9]{1,18}(\.[0-9]{1,9})?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                            x-kubernetes-int-or-string: true
                            nullable: true
                          maximumReplies:
                            description: maximumReplies is the maximum number of messages that the app may reply
                              to in one training. A round usually has two. Defaults to 1000. Must be between 1 and
                              10000000. Can be updated at any time.
                            maximum: 10000000
                            minimum: 1
                            type: integer
                            format: int32
                            nullable: true
                          repliesPerRound:
                            description: repliesPerRound limits a training that requires approval to this many replies
                              for each round that the owner reviewed, plus 10. Defaults to 2. Must be between 1
                              and 10000. Can be updated at any time.
                            maximum: 10000
                            minimum: 1
                            type: integer
                            format: int32
                            nullable: true
                          metrics:
                            description: 'metrics specifies when metrics may leave. With LastRound, they leave in
                              one train reply and one other reply per training: the first ones whose round has reached
                              the training''s declared number of rounds. Possible values: EachRound, LastRound,
                              Never. Defaults to "LastRound". Can be updated at any time.'
                            enum:
                              - EachRound
                              - LastRound
                              - Never
                            type: string
                            nullable: true
                          metricNames:
                            description: metricNames are the metrics that may leave, each as one number. Lists never
                              leave. num-examples is always sent, and is the dataset's spec.declare.examples. Defaults
                              to ["accuracy", "loss"]. Limited to 4000 items. Can be updated at any time.
                            items:
                              maxLength: 253
                              minLength: 1
                              type: string
                            maxItems: 4000
                            type: array
                            x-kubernetes-list-type: set
                            nullable: true
                          eachRoundMetrics:
                            description: eachRoundMetrics are those of metricNames that leave in each round although
                              metrics is LastRound, such as the metric of a training's spec.model.keep. This has
                              no effect on a private dataset. Limited to 4000 items. Can be updated at any time.
                            items:
                              maxLength: 253
                              minLength: 1
                              type: string
                            maxItems: 4000
                            type: array
                            x-kubernetes-list-type: set
                            nullable: true
                          integerMetrics:
                            description: integerMetrics are those of metricNames that leave as integers, such as
                              a count of steps. A reply in which one has a fraction is stopped. All other metrics
                              leave as floats, as do those of a private dataset. Limited to 4000 items. Can be updated
                              at any time.
                            items:
                              maxLength: 253
                              minLength: 1
                              type: string
                            maxItems: 4000
                            type: array
                            x-kubernetes-list-type: set
                            nullable: true
                          metricDecimals:
                            description: metricDecimals is the number of decimal places to which metrics are rounded.
                              Defaults to 4. Must be between 0 and 15. Can be updated at any time.
                            maximum: 15
                            minimum: 0
                            type: integer
                            format: int32
                            nullable: true
                          metricRecord:
                            description: metricRecord is the name of the MetricRecord in replies, which the app
                              cannot choose. Defaults to "metrics". Limited to 253 characters. Can be updated at
                              any time.
                            maxLength: 253
                            minLength: 1
                            type: string
                            nullable: true
                          minimumExamples:
                            description: minimumExamples is the number of examples that the dataset must declare
                              before anything can leave. A reply for which the app reports fewer is also blocked.
                              Must be between 1 and 9007199254740992. Can be updated at any time.
                            maximum: 9007199254740992
                            minimum: 1
                            type: integer
                            format: int64
                            nullable: true
                          clipNorm:
                            description: clipNorm is the maximum L2 norm of the change to all float arrays together.
                              A larger change is scaled down. Limited to 42 characters. Can be updated at any time.
                            maxLength: 42
                            pattern: ^([1-9][0-9]{0,17}(\.[0-9]{1,18})?|0\.0{0,17}[1-9][0-9]{0,17})([eE][-+]?[0-9]{1,2})?$
                            type: string
                            nullable: true
                          integerClipNorm:
                            description: integerClipNorm is the same limit for all integer and boolean arrays, such
                              as BatchNorm's batch counters. If unset, they are clipped to clipNorm separately from
                              the floats. Limited to 42 characters. Can be updated at any time.
                            maxLength: 42
                            pattern: ^([1-9][0-9]{0,17}(\.[0-9]{1,18})?|0\.0{0,17}[1-9][0-9]{0,17})([eE][-+]?[0-9]{1,2})?$
                            type: string
                            nullable: true
                          epsilon:
                            description: epsilon is the maximum that one training may spend of a private dataset's
                              budget. If it is set, other datasets are refused. On a private dataset, clipNorm (0.1
                              if unset) limits the change of each copy of the app (sample-and-aggregate) or of each
                              person (DP-SGD). Defaults to the whole budget. Limited to 42 characters. Can be updated
                              at any time.
                            maxLength: 42
                            pattern: ^([1-9][0-9]{0,17}(\.[0-9]{1,18})?|0\.0{0,17}[1-9][0-9]{0,17})([eE][-+]?[0-9]{1,2})?$
                            type: string
                            nullable: true
                          roundTo:
                            description: roundTo is the step to which the change of each array value is rounded,
                              toward zero. Limited to 42 characters. Can be updated at any time.
                            maxLength: 42
                            pattern: ^([1-9][0-9]{0,17}(\.[0-9]{1,18})?|0\.0{0,17}[1-9][0-9]{0,17})([eE][-+]?[0-9]{1,2})?$
                            type: string
                            nullable: true
                          replyIntervalSeconds:
                            description: 'replyIntervalSeconds is the time grid for replies: each leaves at a multiple
                              of this many seconds after its message arrived. With 0, replies leave immediately,
                              so their timing can carry data. Defaults to 5. Must be between 0 and 86400. Can be
                              updated at any time.'
                            maximum: 86400
                            minimum: 0
                            type: integer
                            format: int32
                            nullable: true
                          replyDeadlineSeconds:
                            description: replyDeadlineSeconds is the number of seconds that the app may take for
                              a message before it counts as failed. If it is shorter than replyIntervalSeconds by
                              at least the time needed for filtering, all replies take equally long. Defaults to
                              3600. Must be between 1 and 86400. Can be updated at any time.
                            maximum: 86400
                            minimum: 1
                            type: integer
                            format: int32
                            nullable: true
                          filters:
                            description: filters are additional filters, which run in this order before clipping
                              and rounding. If one is missing or fails, nothing leaves. Limited to 16 items. Can
                              be updated at any time.
                            items:
                              properties:
                                name:
                                  description: name is the name of an entry point in the group hanse.filters. Required.
                                    Limited to 63 characters. Can be updated at any time.
                                  maxLength: 63
                                  minLength: 1
                                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                                  type: string
                                settings:
                                  description: settings are passed to the filter. Limited to 32 entries. Can be
                                    updated at any time.
                                  additionalProperties:
                                    maxLength: 256
                                    type: string
                                  maxProperties: 32
                                  type: object
                                  nullable: true
                              required:
                                - name
                              type: object
                            maxItems: 16
                            type: array
                            x-kubernetes-list-type: atomic
                            nullable: true
                        type: object
                        nullable: true
                      appOutput:
                        description: 'appOutput specifies whether the hub receives what a ClientApp prints and logs,
                          including after a crash. Every rule that selects the training must allow it. No output
                          leaves under an egress policy (release), from a private dataset, or with spec.privacy
                          or spec.confidential. Defaults to Deny. Possible values: Allow, Deny. Can be updated at
                          any time.'
                        enum:
                          - Allow
                          - Deny
                        type: string
                        nullable: true
                      schedule:
                        description: schedule specifies when clients may run. If unset, they may run at any time.
                          Can be updated at any time.
                        properties:
                          windows:
                            description: windows are the times at which clients may run, each as days, hours and
                              time zone, such as Mon-Fri 20:00-06:00 Europe/Zurich. The zone defaults to UTC, and
                              an end that is before its start falls on the next day. Required. Limited to 32 items.
                              Can be updated at any time.
                            items:
                              maxLength: 128
                              pattern: ^(Mon|Tue|Wed|Thu|Fri|Sat|Sun)(-(Mon|Tue|Wed|Thu|Fri|Sat|Sun))?(,(Mon|Tue|Wed|Thu|Fri|Sat|Sun)(-(Mon|Tue|Wed|Thu|Fri|Sat|Sun))?)*
                                ([01]?[0-9]|2[0-3]):[0-5][0-9]-(([01]?[0-9]|2[0-3]):[0-5][0-9]|24:00)( [A-Za-z][A-Za-z0-9_+/-]*)?$
                              type: string
                            maxItems: 32
                            minItems: 1
                            type: array
                            x-kubernetes-list-type: set
                        required:
                          - windows
                        type: object
                        nullable: true
                      approval:
                        description: 'approval specifies whether the owner must approve each training with `hanse
                          approve`. A simulation treats an omitted value as Automatic. Possible values: Automatic,
                          Manual. Defaults to "Manual". Can be updated at any time.'
                        enum:
                          - Automatic
                          - Manual
                        type: string
                        nullable: true
                      approvedWith:
                        description: 'approvedWith is a training, as NAMESPACE/NAME, whose approval also covers
                          its comparisons: the trainings that this rule lists without *. They must have the same
                          dataset and creator, and either the same app and settings, or an app in apps.digests with
                          the settings that runConfig allows. Each has its own allowance of replies. If unset, each
                          training needs its own approval. Limited to 127 characters. Can be updated at any time.'
                        maxLength: 127
                        minLength: 3
                        type: string
                        nullable: true
                    required:
                      - name
                    type: object
                    x-kubernetes-validations:
                      - fieldPath: .serve
                        message: a rule that denies trainings allows no service; leave serve out
                        rule: '!has(self.serve) || self.serve == ''Deny'' || !has(self.effect) || self.effect ==
                          ''Allow'''
                      - fieldPath: .release
                        message: a rule that denies trainings releases nothing; leave release out
                        rule: '!has(self.release) || !has(self.effect) || self.effect == ''Allow'''
                      - fieldPath: .packages
                        message: a rule that denies trainings allows no packages; set packages in the rules that
                          allow
                        rule: '!has(self.packages) || !has(self.effect) || self.effect == ''Allow'''
                      - fieldPath: .runConfig
                        message: a rule that denies trainings allows no settings; set runConfig in the rules that
                          allow
                        rule: '!has(self.runConfig) || !has(self.effect) || self.effect == ''Allow'''
                      - fieldPath: .privacy
                        message: privacy.trainer trusts certain apps; name them in apps.digests or apps.signedBy
                          of a rule that allows
                        rule: '!has(self.privacy) || !has(self.privacy.trainer) || (has(self.apps) && (!has(self.effect)
                          || self.effect == ''Allow''))'
                      - fieldPath: .images
                        message: privacy.trainer trusts the image's code too; name each image without *, or leave
                          images out
                        rule: '!has(self.privacy) || !has(self.privacy.trainer) || !has(self.images) || self.images.all(image,
                          !image.contains(''*''))'
                      - fieldPath: .privacy.secureAggregation
                        message: knownMembers is missing; set it to the number of all members, because with fewer
                          the hub can isolate your update
                        optionalOldSelf: true
                        rule: '!has(self.privacy) || !has(self.privacy.secureAggregation) || has(self.privacy.secureAggregation.knownMembers)
                          || (oldSelf.hasValue() && oldSelf.value() == self)'
                  maxItems: 64
                  type: array
                  x-kubernetes-list-map-keys:
                    - name
                  x-kubernetes-list-type: map
              type: object
              default: {}
            status:
              description: status is the most recently observed state of the policy. Populated by the edge agent.
              properties:
                observedGeneration:
                  description: observedGeneration is the metadata.generation that this status describes, or -1 before
                    the first one is processed. Populated by the edge agent.
                  maximum: 4611686018427387904
                  minimum: -1
                  type: integer
                  format: int64
                awaitingApproval:
                  description: awaitingApproval are the trainings that wait for the owner's approval, as NAMESPACE/NAME.
                    Populated by the edge agent.
                  items:
                    maxLength: 317
                    type: string
                  maxItems: 100
                  type: array
                  x-kubernetes-list-type: set
                requests:
                  description: requests describe what those trainings are requesting. Populated by the edge agent.
                  items:
                    properties:
                      terms:
                        description: terms are what an approval would cover. Populated by the edge agent.
                        properties:
                          training:
                            description: training is the training, as NAMESPACE/NAME. Populated by the edge agent.
                            maxLength: 400
                            type: string
                          use:
                            description: 'use specifies what the hub is requesting. A service uses the training''s
                              model. Possible values: Training, Evaluation, Service. Populated by the edge agent.'
                            enum:
                              - Training
                              - Evaluation
                              - Service
                            type: string
                          dataset:
                            description: dataset is the dataset, by spec.name. Populated by the edge agent.
                            maxLength: 400
                            type: string
                          appDigest:
                            description: appDigest is the digest of the app. It is empty for an app that is installed
                              in an image. Populated by the edge agent.
                            maxLength: 400
                            type: string
                          clientApp:
                            description: clientApp is the import path of an app that is installed in an image, as
                              module:attribute. Populated by the edge agent.
                            maxLength: 400
                            type: string
                          predictor:
                            description: predictor is the function that a service calls instead of the app's own.
                              Populated by the edge agent.
                            maxLength: 400
                            type: string
                          image:
                            description: image is the client's image. It is empty if the edge's own image is used.
                              Populated by the edge agent.
                            maxLength: 400
                            type: string
                          runConfig:
                            description: runConfig overrides the app's run config, as JSON. A long value is truncated
                              and ends with its hash. Populated by the edge agent.
                            maxLength: 4000
                            type: string
                          strategy:
                            description: strategy is the name of the strategy. It is empty for the app's own ServerApp.
                              Populated by the edge agent.
                            maxLength: 400
                            type: string
                          rounds:
                            description: rounds is the number of rounds, or 0 if the training does not declare it.
                              Populated by the edge agent.
                            maximum: 4611686018427387904
                            minimum: 0
                            type: integer
                            format: int64
                          privacy:
                            description: privacy is the training's spec.privacy, as JSON. Populated by the edge
                              agent.
                            maxLength: 400
                            type: string
                          purpose:
                            description: purpose is the training's spec.purpose. Populated by the edge agent.
                            maxLength: 400
                            type: string
                          creator:
                            description: creator is the user on the hub who created the training. It is empty if
                              unknown. Populated by the edge agent.
                            maxLength: 400
                            type: string
                          project:
                            description: project is NAMESPACE/NAME if the approval covers many runs of the trainings
                              NAME and NAME-*. Populated by the edge agent.
                            maxLength: 400
                            type: string
                          statement:
                            description: statement is what each of these runs may send, and may vary. Populated
                              by the edge agent.
                            properties:
                              appDigest:
                                description: appDigest is the digest of the app that it describes. For any other
                                  app, edges only warn. Required. Limited to 71 characters. Can be updated at any
                                  time.
                                maxLength: 71
                                pattern: ^sha256:[0-9a-f]{64}$
                                type: string
                              arrays:
                                description: arrays are the names of the arrays in replies to train messages, or
                                  * for all of them. Limited to 256 items. Can be updated at any time.
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  type: string
                                maxItems: 256
                                type: array
                                x-kubernetes-list-type: set
                              arrayBytes:
                                description: arrayBytes is the size of these arrays' values in the largest reply.
                                  Defaults to 0. Must be between 0 and 9007199254740992. Can be updated at any time.
                                maximum: 9007199254740992
                                minimum: 0
                                type: integer
                                format: int64
                              repliesPerRound:
                                description: repliesPerRound is the most replies that an edge sends in a round.
                                  Defaults to 0. Must be between 0 and 10000000. Can be updated at any time.
                                maximum: 10000000
                                minimum: 0
                                type: integer
                                format: int32
                              otherReplies:
                                description: otherReplies is the number of further replies, which does not depend
                                  on the rounds. Defaults to 0. Must be between 0 and 10000000. Can be updated at
                                  any time.
                                maximum: 10000000
                                minimum: 0
                                type: integer
                                format: int32
                              metricNames:
                                description: metricNames are the metrics in the replies. Limited to 4000 items.
                                  Can be updated at any time.
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  type: string
                                maxItems: 4000
                                type: array
                                x-kubernetes-list-type: set
                              lastRoundMetrics:
                                description: lastRoundMetrics are those of metricNames that are needed only in the
                                  last round. Limited to 4000 items. Can be updated at any time.
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  type: string
                                maxItems: 4000
                                type: array
                                x-kubernetes-list-type: set
                              integerMetrics:
                                description: integerMetrics are those of metricNames that the ServerApp expects
                                  as integers. Limited to 4000 items. Can be updated at any time.
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  type: string
                                maxItems: 4000
                                type: array
                                x-kubernetes-list-type: set
                              metricRecord:
                                description: metricRecord is the name of the MetricRecord in the replies. Defaults
                                  to "metrics". Limited to 253 characters. Can be updated at any time.
                                maxLength: 253
                                minLength: 1
                                type: string
                              metricDecimals:
                                description: metricDecimals is the number of decimal places of metrics. Defaults
                                  to 4. Must be between 0 and 15. Can be updated at any time.
                                maximum: 15
                                minimum: 0
                                type: integer
                                format: int32
                              replyDeadlineSeconds:
                                description: replyDeadlineSeconds is the time that the app may need for one message.
                                  Defaults to 3600. Must be between 1 and 86400. Can be updated at any time.
                                maximum: 86400
                                minimum: 1
                                type: integer
                                format: int32
                              choices:
                                description: choices are settings that runs under one approval may set to any of
                                  these strings. Limited to 16 items. Can be updated at any time.
                                items:
                                  properties:
                                    name:
                                      description: name is the setting's key in the run config. Required. Limited
                                        to 253 characters. Can be updated at any time.
                                      maxLength: 253
                                      minLength: 1
                                      type: string
                                    values:
                                      description: values are the allowed strings. Required. Limited to 64 items.
                                        Can be updated at any time.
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
                                description: ranges are settings that runs under one approval may set to any number
                                  in a range. Limited to 16 items. Can be updated at any time.
                                items:
                                  properties:
                                    name:
                                      description: name is the setting's key in the run config. Required. Limited
                                        to 253 characters. Can be updated at any time.
                                      maxLength: 253
                                      minLength: 1
                                      type: string
                                    minimum:
                                      description: minimum is the smallest allowed number. Limited to 38 characters.
                                        Can be updated at any time.
                                      maxLength: 38
                                      pattern: ^-?[0-9]{1,18}(\.[0-9]{1,18})?$
                                      type: string
                                    maximum:
                                      description: maximum is the largest allowed number. Limited to 38 characters.
                                        Can be updated at any time.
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
                                description: sharedModel is set by `hanse models evaluate --share`. Can be updated
                                  at any time.
                                properties:
                                  training:
                                    description: training is the training that has made the model. Required. Limited
                                      to 253 characters. Can be updated at any time.
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                                    type: string
                                  round:
                                    description: round is the round of the model. Defaults to 0. Must be between
                                      0 and 2147483647. Can be updated at any time.
                                    maximum: 2147483647
                                    minimum: 0
                                    type: integer
                                    format: int32
                                  maximumBytes:
                                    description: maximumBytes is the most that an edge stores. Required. Must be
                                      between 1 and 9007199254740992. Can be updated at any time.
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
                        required:
                          - training
                          - dataset
                        type: object
                      rule:
                        description: rule is the rule that requires the approval. Populated by the edge agent.
                        maxLength: 400
                        type: string
                      warnings:
                        description: warnings mention an earlier rejection of the code, what would stop it despite
                          an approval, the comparisons that an approval covers, and an approval that expires soon.
                          Populated by the edge agent.
                        items:
                          maxLength: 400
                          type: string
                        maxItems: 16
                        type: array
                        x-kubernetes-list-type: atomic
                      answer:
                        description: answer summarizes whether raw records can leave the edge, and what the owner
                          has to trust. Populated by the edge agent.
                        items:
                          maxLength: 400
                          type: string
                        maxItems: 16
                        type: array
                        x-kubernetes-list-type: atomic
                      mirror:
                        description: 'mirror indicates whether wheels come only or preferably from the edge''s mirror,
                          if it has one. Possible values: Only, First. Populated by the edge agent.'
                        enum:
                          - Only
                          - First
                        type: string
                      installed:
                        description: installed describes what is already installed at the edge, if the app brings
                          packages. Populated by the edge agent.
                        properties:
                          image:
                            description: image is the edge's own client image, on a cluster. Populated by the edge
                              agent.
                            maxLength: 400
                            type: string
                          python:
                            description: python is the Python version, on a standalone edge. Populated by the edge
                              agent.
                            maxLength: 400
                            type: string
                          packages:
                            description: packages are the machine's versions of the packages that the app brings,
                              by name. Populated by the edge agent.
                            additionalProperties:
                              maxLength: 400
                              type: string
                            maxProperties: 512
                            type: object
                        type: object
                      check:
                        description: check contains the limits on which the review of a template is based. Populated
                          by the edge agent.
                        properties:
                          columns:
                            description: columns is the dataset's spec.columns. Populated by the edge agent.
                            properties:
                              person:
                                description: person is the column that identifies a person, and is also the default
                                  for privacy.recordKey. If unset, Hanse uses a repeating column such as patient_id,
                                  then the training's person column, and otherwise treats each row as a person.
                                  For images, any value means that each folder inside a class folder is a person.
                                  Limited to 100 characters. An update replaces the running clients.
                                maxLength: 100
                                minLength: 1
                                type: string
                              allow:
                                description: allow are the only columns that templates may use. Defaults to all
                                  columns. Limited to 300 items. An update replaces the running clients.
                                items:
                                  maxLength: 100
                                  minLength: 1
                                  type: string
                                maxItems: 300
                                type: array
                                x-kubernetes-list-type: set
                              deny:
                                description: deny are columns that templates may not use. Limited to 300 items.
                                  An update replaces the running clients.
                                items:
                                  maxLength: 100
                                  minLength: 1
                                  type: string
                                maxItems: 300
                                type: array
                                x-kubernetes-list-type: set
                            type: object
                          minimumPersons:
                            description: minimumPersons is the dataset's minimum number of people, if it sets one.
                              Populated by the edge agent.
                            maxLength: 400
                            type: string
                          masked:
                            description: masked is true if the rule requires secure aggregation among known members.
                              Populated by the edge agent.
                            type: boolean
                          private:
                            description: private is true if the gate adds noise. Populated by the edge agent.
                            type: boolean
                          filtered:
                            description: filtered is true if the gate lets only arrays and metrics leave, as with
                              an egress policy or secure aggregation. Populated by the edge agent.
                            type: boolean
                        type: object
                      signatures:
                        description: signatures are the signatures and reviews that the owner's keys confirm. Populated
                          by the edge agent.
                        items:
                          maxLength: 400
                          type: string
                        maxItems: 16
                        type: array
                        x-kubernetes-list-type: atomic
                      leaves:
                        description: leaves describes what could leave the edge, and which budget that would spend.
                          Populated by the edge agent.
                        items:
                          maxLength: 400
                          type: string
                        maxItems: 16
                        type: array
                        x-kubernetes-list-type: atomic
                      lacksKeys:
                        description: lacksKeys is true if the training can start only after the owner has stored
                          the keys of other gates. Populated by the edge agent.
                        type: boolean
                      automaticRule:
                        description: automaticRule is a rule that allows it at another time without an approval.
                          Populated by the edge agent.
                        maxLength: 400
                        type: string
                      runs:
                        description: runs is the number of runs that a project's approval allows, unless the owner
                          grants fewer. Populated by the edge agent.
                        maximum: 2147483647
                        minimum: 0
                        type: integer
                        format: int32
                      ledger:
                        description: ledger identifies the edge's counts of replies. A project's approval ends if
                          they are lost. Populated by the edge agent.
                        maxLength: 400
                        type: string
                      renews:
                        description: renews is the time of an approval of the same terms that no longer suffices,
                          if there is one. Populated by the edge agent.
                        format: date-time
                        type: string
                      wholeRunConfig:
                        description: wholeRunConfig is the complete run config, if terms.runConfig is truncated
                          and it fits into the status. Populated by the edge agent.
                        maxLength: 32000
                        type: string
                    required:
                      - terms
                      - rule
                    type: object
                  maxItems: 30
                  type: array
                  x-kubernetes-list-type: atomic
                allowances:
                  description: allowances show what remains of each project's latest approval. Populated by the
                    edge agent.
                  items:
                    properties:
                      project:
                        description: project is the project, as NAMESPACE/NAME. Populated by the edge agent.
                        maxLength: 400
                        type: string
                      replies:
                        description: replies is the number of replies that the approval allows. Populated by the
                          edge agent.
                        maximum: 4611686018427387904
                        minimum: 0
                        type: integer
                        format: int64
                      remainingReplies:
                        description: remainingReplies is what is left of them, less what begun runs may still send.
                          Populated by the edge agent.
                        maximum: 4611686018427387904
                        minimum: 0
                        type: integer
                        format: int64
                    required:
                      - project
                      - replies
                      - remainingReplies
                    type: object
                  maxItems: 100
                  type: array
                  x-kubernetes-list-type: atomic
                audit:
                  description: audit describes the end of the edge's audit log, which is read every 10 seconds.
                    Populated by the edge agent.
                  properties:
                    sequence:
                      description: sequence is the number of the last line in the audit log. Populated by the edge
                        agent.
                      default: 0
                      maximum: 4611686018427387904
                      minimum: 0
                      type: integer
                      format: int64
                    head:
                      description: head is the hash of that line. Populated by the edge agent.
                      maxLength: 71
                      pattern: ^sha256:[0-9a-f]{64}$
                      type: string
                    publicKey:
                      description: publicKey is the PEM-encoded key that verifies the lines. Populated by the edge
                        agent.
                      default: ''
                      maxLength: 256
                      type: string
                    storage:
                      description: storage reports whether the log outlives the agent's pod, and if not, why. Populated
                        by the edge agent.
                      default: ''
                      maxLength: 32768
                      type: string
                  type: object
                gateKey:
                  description: gateKey is the fingerprint by which other owners know this gate. Populated by the
                    edge agent.
                  maxLength: 71
                  pattern: ^sha256:[0-9a-f]{64}$
                  type: string
                conditions:
                  description: conditions are the object's conditions, one of each type. Populated by the edge agent.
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
              type: object
              default:
                observedGeneration: -1

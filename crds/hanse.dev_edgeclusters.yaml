# Made by `make generate`; change the models in federation/api instead.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: edgeclusters.hanse.dev
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
spec:
  group: hanse.dev
  names:
    kind: EdgeCluster
    listKind: EdgeClusterList
    plural: edgeclusters
    singular: edgecluster
    shortNames:
      - edge
    categories:
      - hanse
  scope: Cluster
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Accepted
          type: string
          jsonPath: .spec.acceptance
        - name: Connected
          type: string
          jsonPath: .status.conditions[?(@.type=="Connected")].status
        - name: Datasets
          type: string
          jsonPath: .status.summary.datasets
        - name: Trainings
          type: string
          jsonPath: .status.summary.trainings
        - name: Version
          type: string
          jsonPath: .status.agent.version
        - name: Cert-Expires
          type: string
          jsonPath: .status.certificate.expiresAt
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          type: object
          description: EdgeCluster is a cluster that has joined the federation, or may join it.
          properties:
            apiVersion:
              type: string
              description: apiVersion is hanse.dev/v1alpha1.
            kind:
              type: string
              description: kind is EdgeCluster.
            metadata:
              type: object
              properties:
                name:
                  type: string
                  maxLength: 63
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
            spec:
              description: spec is the desired state of the cluster, which the hub administrator sets. Can be updated
                at any time.
              properties:
                acceptance:
                  description: 'acceptance specifies whether the cluster may participate in trainings. Expelled
                    revokes its certificate and closes its connections immediately. Possible values: Pending, Accepted,
                    Expelled. Defaults to "Pending". Can be updated at any time.'
                  enum:
                    - Pending
                    - Accepted
                    - Expelled
                  type: string
                  default: Pending
                labels:
                  description: labels are labels by which trainings select clusters. They take precedence over the
                    edge's own labels. Limited to 64 entries. Can be updated at any time.
                  additionalProperties:
                    maxLength: 63
                    pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                    type: string
                  maxProperties: 64
                  type: object
                maximumTrainings:
                  description: maximumTrainings is the maximum number of trainings that run on the cluster at the
                    same time. Defaults to 10. Must be between 0 and 1000. Can be updated at any time.
                  default: 10
                  maximum: 1000
                  minimum: 0
                  type: integer
                  format: int32
                maximumWaitingPerTeam:
                  description: maximumWaitingPerTeam is the maximum number of trainings from one namespace that
                    wait at the cluster for an approval or a slot. Further ones wait at the hub, where the owner
                    does not see them yet. Defaults to 10. Must be between 1 and 1000. Can be updated at any time.
                  maximum: 1000
                  minimum: 1
                  type: integer
                  format: int32
              type: object
              default:
                acceptance: Pending
                maximumTrainings: 10
            status:
              description: status is the most recently observed state of the cluster. Populated by the hub.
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
                datasets:
                  description: datasets are the datasets that the cluster offers. Populated by the hub.
                  items:
                    properties:
                      name:
                        description: name is the name by which trainings select the dataset. Populated by the hub.
                        maxLength: 63
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                      examples:
                        description: examples is the number of examples, if the owner declares it. Populated by
                          the hub.
                        maximum: 4611686018427387904
                        minimum: 0
                        type: integer
                        format: int64
                      labels:
                        description: labels are the labels that the owner has set on the dataset. Populated by the
                          hub.
                        additionalProperties:
                          maxLength: 63
                          pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                          type: string
                        maxProperties: 64
                        type: object
                      rules:
                        description: rules describe what trainings may send, as far as the owner publishes it. Populated
                          by the hub.
                        items:
                          maxLength: 512
                          type: string
                        maxItems: 8
                        type: array
                        x-kubernetes-list-type: atomic
                      requirements:
                        description: requirements has an entry for each published rule that allows trainings. Populated
                          by the hub.
                        items:
                          properties:
                            signature:
                              description: signature is true if the app must be signed. Populated by the hub.
                              type: boolean
                            ownImage:
                              description: ownImage is true if clients run in the edge's image only. Populated by
                                the hub.
                              type: boolean
                            images:
                              description: images are patterns of the allowed images. Populated by the hub.
                              items:
                                maxLength: 256
                                type: string
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: atomic
                            packageNames:
                              description: packageNames are patterns of the allowed packages. Populated by the hub.
                              items:
                                maxLength: 256
                                type: string
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: atomic
                            packageBytes:
                              description: packageBytes is the size limit for wheels and files. A value of 0 forbids
                                them. Populated by the hub.
                              maximum: 4611686018427387904
                              minimum: 0
                              type: integer
                              format: int64
                            hidesImages:
                              description: hidesImages is true if the rule lists images and does not publish them.
                                Populated by the hub.
                              type: boolean
                            hidesPackages:
                              description: hidesPackages is true if the rule limits packages and does not publish
                                how. Populated by the hub.
                              type: boolean
                          type: object
                        maxItems: 8
                        type: array
                        x-kubernetes-list-type: atomic
                      schemaDigest:
                        description: schemaDigest is the digest of the data's schema, if the owner declares it.
                          Populated by the hub.
                        maxLength: 71
                        pattern: ^sha256:[0-9a-f]{64}$
                        type: string
                      keepsResults:
                        description: keepsResults is true if results of ClientApps stay at the edge after a training.
                          Populated by the hub.
                        type: boolean
                    required:
                      - name
                    type: object
                  maxItems: 256
                  type: array
                  x-kubernetes-list-map-keys:
                    - name
                  x-kubernetes-list-type: map
                agentLabels:
                  description: agentLabels are the labels that the edge reports. Populated by the hub.
                  additionalProperties:
                    maxLength: 63
                    pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                    type: string
                  maxProperties: 64
                  type: object
                agent:
                  description: agent describes the agent that is connected, or that was connected last. Populated
                    by the hub.
                  properties:
                    version:
                      description: version is the agent's version of Hanse. Populated by the hub.
                      maxLength: 128
                      type: string
                    protocol:
                      description: protocol is the version of the protocol that agent and hub use. Populated by
                        the hub.
                      maximum: 2147483647
                      minimum: 0
                      type: integer
                      format: int32
                    followsCa:
                      description: 'followsCa is always true: every agent renews its certificates immediately when
                        the CA changes. Populated by the hub.'
                      default: false
                      type: boolean
                    processor:
                      description: processor is the CPU architecture of the edge's clients, such as x86_64. Populated
                        by the hub.
                      maxLength: 128
                      type: string
                    python:
                      description: python is the Python version of the edge's images, such as 3.11. Populated by
                        the hub.
                      maxLength: 256
                      type: string
                    clockOffsetSeconds:
                      description: clockOffsetSeconds is the number of seconds by which the edge's clock is ahead
                        of the hub's, or behind it if negative. It is absent if the offset is less than a minute.
                        Populated by the hub.
                      maximum: 9007199254740992
                      minimum: -9007199254740992
                      type: integer
                      format: int64
                  required:
                    - version
                  type: object
                certificate:
                  description: certificate is the current certificate. Populated by the hub.
                  properties:
                    sha256:
                      description: sha256 is the certificate's fingerprint. Populated by the hub.
                      maxLength: 64
                      pattern: ^[0-9a-f]{64}$
                      type: string
                    expiresAt:
                      description: expiresAt is the time at which the certificate expires. Populated by the hub.
                      format: date-time
                      type: string
                    keySha256:
                      description: keySha256 is the SHA-256 of the certificate's public key. Populated by the hub.
                      maxLength: 64
                      pattern: ^[0-9a-f]{64}$
                      type: string
                    ownKeys:
                      description: ownKeys are the newest keys that descend by renewals from the key with which
                        the cluster joined. After `hanse ca replace`, only they get a certificate without a token.
                        Populated by the hub.
                      items:
                        maxLength: 64
                        pattern: ^[0-9a-f]{64}$
                        type: string
                      maxItems: 2
                      type: array
                      x-kubernetes-list-type: atomic
                    caHash:
                      description: caHash is the hash of the CA that signed it. Populated by the hub.
                      maxLength: 71
                      pattern: ^sha256:[0-9a-f]{64}$
                      type: string
                    bundleSha256:
                      description: bundleSha256 identifies the list of trusted CAs that came with it. Populated
                        by the hub.
                      maxLength: 64
                      pattern: ^[0-9a-f]{64}$
                      type: string
                    followedAt:
                      description: followedAt is the time from which the cluster's clients also have that list.
                        Populated by the hub.
                      format: date-time
                      type: string
                    revokedAt:
                      description: revokedAt is the time at which the hub replaced the CA that signed the certificate.
                        Populated by the hub.
                      format: date-time
                      type: string
                  required:
                    - sha256
                    - expiresAt
                  type: object
                joinedAt:
                  description: joinedAt is the time at which the cluster joined. Populated by the hub.
                  format: date-time
                  type: string
                lastHeartbeatAt:
                  description: lastHeartbeatAt is the last time that the agent reported to the hub. Populated by
                    the hub.
                  format: date-time
                  type: string
                trainings:
                  description: trainings is unused. It is always empty, because every team could read it. Use teams
                    instead. Populated by the hub.
                  items:
                    properties:
                      namespace:
                        description: namespace is the training's namespace. Populated by the hub.
                        maxLength: 63
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                      name:
                        description: name is the training's name. Populated by the hub.
                        maxLength: 63
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                    required:
                      - namespace
                      - name
                    type: object
                  maxItems: 1000
                  type: array
                  x-kubernetes-list-map-keys:
                    - namespace
                    - name
                  x-kubernetes-list-type: map
                teams:
                  description: teams are the teams whose trainings run on the cluster. Populated by the hub.
                  items:
                    properties:
                      namespace:
                        description: namespace is the team's namespace. Populated by the hub.
                        maxLength: 63
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                      running:
                        description: running is the number of the team's trainings that are running on the cluster.
                          Populated by the hub.
                        maximum: 2147483647
                        minimum: 0
                        type: integer
                        format: int32
                    required:
                      - namespace
                      - running
                    type: object
                  maxItems: 1000
                  type: array
                  x-kubernetes-list-map-keys:
                    - namespace
                  x-kubernetes-list-type: map
                summary:
                  description: summary contains the values of kubectl's columns. Populated by the hub.
                  properties:
                    datasets:
                      description: datasets lists the names of the datasets. Populated by the hub.
                      maxLength: 256
                      type: string
                    trainings:
                      description: trainings is the number of running trainings out of the maximum, such as 2/10.
                        Populated by the hub.
                      maxLength: 32
                      type: string
                  type: object
              type: object
              default:
                observedGeneration: -1

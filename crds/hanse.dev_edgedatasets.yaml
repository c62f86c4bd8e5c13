# Made by `make generate`; change the models in federation/api instead.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: edgedatasets.hanse.dev
  labels:
    app.kubernetes.io/name: hanse
    app.kubernetes.io/part-of: hanse
  annotations:
    hanse.dev/version: 0.14.0
spec:
  group: hanse.dev
  names:
    kind: EdgeDataset
    listKind: EdgeDatasetList
    plural: edgedatasets
    singular: edgedataset
    shortNames:
      - eds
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
        - name: Dataset
          type: string
          jsonPath: .spec.name
        - name: Examples
          type: integer
          jsonPath: .spec.declare.examples
        - name: Available
          type: string
          jsonPath: .status.conditions[?(@.type=="Available")].status
        - name: Connected
          type: string
          jsonPath: .status.conditions[?(@.type=="Connected")].status
        - name: In-Use
          type: string
          jsonPath: .status.conditions[?(@.type=="InUse")].status
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
        - name: Epsilon-Spent
          type: string
          jsonPath: .status.privacy.spentEpsilon
        - name: Epsilon-Left
          type: string
          jsonPath: .status.privacy.leftEpsilon
      schema:
        openAPIV3Schema:
          type: object
          description: EdgeDataset declares a dataset at an edge, and specifies how clients read it.
          required:
            - spec
          properties:
            apiVersion:
              type: string
              description: apiVersion is hanse.dev/v1alpha1.
            kind:
              type: string
              description: kind is EdgeDataset.
            metadata:
              type: object
              properties:
                name:
                  type: string
                  maxLength: 63
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
            spec:
              description: spec is the desired state of the dataset. Required. Can be updated at any time.
              properties:
                name:
                  description: name is the name by which trainings select the dataset. Required. Limited to 63 characters.
                    Cannot be updated.
                  maxLength: 63
                  minLength: 1
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                  type: string
                volume:
                  description: volume specifies where the data is stored. Clients mount it read-only. Required.
                    An update replaces the running clients.
                  properties:
                    persistentVolumeClaim:
                      description: persistentVolumeClaim references a PersistentVolumeClaim (PVC) in this namespace.
                        An update replaces the running clients.
                      properties:
                        claimName:
                          description: claimName is the name of the PersistentVolumeClaim. Required. Limited to
                            253 characters. An update replaces the running clients.
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                      required:
                        - claimName
                      type: object
                    persistentVolumeClaimFolder:
                      description: persistentVolumeClaimFolder is one folder of a PVC in this namespace. Clients
                        see nothing else of the PVC. A privacy budget belongs to the whole PVC. An update replaces
                        the running clients.
                      properties:
                        claimName:
                          description: claimName is the name of the PersistentVolumeClaim. Required. Limited to
                            253 characters. An update replaces the running clients.
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                        subPath:
                          description: subPath is the folder's path from the root of the PVC, such as projects/line-a.
                            Required. Limited to 1024 characters. An update replaces the running clients.
                          maxLength: 1024
                          minLength: 1
                          type: string
                      required:
                        - claimName
                        - subPath
                      type: object
                      x-kubernetes-validations:
                        - fieldPath: .subPath
                          message: must be a folder within the volume such as projects/line-a, without '.', '..'
                            or a slash at either end
                          rule: self.subPath.matches("^(\\.?[^/.\\x00-\\x1f]|\\.\\.[^/\\x00-\\x1f])[^/\\x00-\\x1f]*(/(\\.?[^/.\\x00-\\x1f]|\\.\\.[^/\\x00-\\x1f])[^/\\x00-\\x1f]*)*$")
                    hostPath:
                      description: hostPath specifies a directory on the node. An update replaces the running clients.
                      properties:
                        path:
                          description: path is the directory on the node. Required. Limited to 4096 characters.
                            An update replaces the running clients.
                          maxLength: 4096
                          minLength: 1
                          pattern: ^/[^\x00]*$
                          type: string
                      required:
                        - path
                      type: object
                    configMap:
                      description: configMap references a ConfigMap in this namespace. An update replaces the running
                        clients.
                      properties:
                        name:
                          description: name is the name of the ConfigMap. Required. Limited to 253 characters. An
                            update replaces the running clients.
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                      required:
                        - name
                      type: object
                    csi:
                      description: csi specifies a volume that a CSI driver provides. An update replaces the running
                        clients.
                      properties:
                        driver:
                          description: driver is the name of the CSI driver. Required. Limited to 253 characters.
                            An update replaces the running clients.
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                        volumeHandle:
                          description: volumeHandle is not supported. Create a PersistentVolume with this handle,
                            and reference its PVC instead. Limited to 1024 characters. An update replaces the running
                            clients.
                          maxLength: 1024
                          minLength: 1
                          type: string
                        attributes:
                          description: attributes are passed to the driver. Limited to 64 entries. An update replaces
                            the running clients.
                          additionalProperties:
                            maxLength: 1024
                            type: string
                          maxProperties: 64
                          type: object
                      required:
                        - driver
                      type: object
                    s3:
                      description: s3 specifies an S3 bucket, whose objects are copied into a PVC that clients mount.
                        An update stops running clients until the objects have been copied again. Can be updated
                        at any time.
                      properties:
                        url:
                          description: url is the bucket and prefix, as s3://BUCKET/PREFIX. All objects under the
                            prefix are copied. Required. Limited to 1024 characters. Can be updated at any time.
                          maxLength: 1024
                          minLength: 6
                          pattern: ^s3://[A-Za-z0-9][A-Za-z0-9._-]*(/.*)?$
                          type: string
                        endpoint:
                          description: endpoint is the URL of S3-compatible storage, for example https://10.0.0.5:9000.
                            Defaults to Amazon S3 in the bucket's region. The copying Job can connect only to this
                            address. AWS_ENDPOINT_URL of the Secret is ignored. Limited to 512 characters. Can be
                            updated at any time.
                          maxLength: 512
                          pattern: ^https?://[^\s/?#@]+/?$
                          type: string
                        region:
                          description: region is the bucket's region. AWS_REGION of the Secret is ignored. Defaults
                            to "us-east-1". Limited to 63 characters. Can be updated at any time.
                          default: us-east-1
                          maxLength: 63
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                          type: string
                        secretName:
                          description: secretName is the name of a Secret in this namespace with AWS_ACCESS_KEY_ID
                            and AWS_SECRET_ACCESS_KEY, and optionally AWS_SESSION_TOKEN and ca.crt. Only the copying
                            Job can read it, and neither clients nor the agent can. If unset, the bucket must be
                            public. Limited to 253 characters. Can be updated at any time.
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                        sizeLimit:
                          description: sizeLimit is the size of the PVC and the maximum amount of data to copy,
                            such as 10Gi. Defaults to "10Gi". Limited to 31 characters. Can be updated at any time.
                          anyOf:
                            - type: integer
                            - type: string
                          default: 10Gi
                          maxLength: 31
                          pattern: ^[0-9]{1,18}(\.[0-9]{1,9})?(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei)?$
                          x-kubernetes-int-or-string: true
                        storageClassName:
                          description: storageClassName is the StorageClass of the PVC. Defaults to the cluster's
                            default StorageClass. Limited to 253 characters. Can be updated at any time.
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                        revision:
                          description: revision is an arbitrary value. Change it to copy the objects again. Defaults
                            to "". Limited to 128 characters. Can be updated at any time.
                          default: ''
                          maxLength: 128
                          type: string
                      required:
                        - url
                      type: object
                  type: object
                  x-kubernetes-validations:
                    - message: give exactly one of persistentVolumeClaim, persistentVolumeClaimFolder, hostPath,
                        configMap, csi and s3
                      rule: '[has(self.persistentVolumeClaim), has(self.persistentVolumeClaimFolder), has(self.hostPath),
                        has(self.configMap), has(self.csi), has(self.s3)].filter(given, given).size() == 1'
                mountPath:
                  description: mountPath is the path at which the volume is mounted in a client. Defaults to "/data".
                    Limited to 4096 characters. An update replaces the running clients.
                  default: /data
                  maxLength: 4096
                  minLength: 1
                  pattern: ^/[^\x00]*$
                  type: string
                supplementalGroups:
                  description: supplementalGroups are additional group IDs for the client's user, such as the group
                    of a share with mode 0750. They apply only on Kubernetes. Limited to 32 items. An update replaces
                    the running clients.
                  items:
                    maximum: 2147483647
                    minimum: 1
                    type: integer
                    format: int32
                  maxItems: 32
                  type: array
                  x-kubernetes-list-type: set
                nodeConfig:
                  description: nodeConfig is passed to the ClientApp as context.node_config. In strings, $(MOUNT_PATH)
                    is replaced with the mount path. Keys that begin with `hanse.` are reserved for the agent, and
                    are ignored. Limited to 256 entries. An update replaces the running clients.
                  additionalProperties:
                    maxItems: 0
                    maxLength: 4096
                    maxProperties: 0
                    x-kubernetes-preserve-unknown-fields: true
                  maxProperties: 256
                  type: object
                columns:
                  description: columns specifies the column that identifies a person, and the columns that Hanse's
                    templates and `hanse datasets compare` may use. The hub cannot override it, but other apps can
                    read every column. An update replaces the running clients.
                  properties:
                    person:
                      description: person is the column that identifies a person, and is also the default for privacy.recordKey.
                        If unset, Hanse uses a repeating column such as patient_id, then the training's person column,
                        and otherwise treats each row as a person. For images, any value means that each folder
                        inside a class folder is a person. Limited to 100 characters. An update replaces the running
                        clients.
                      maxLength: 100
                      minLength: 1
                      type: string
                      nullable: true
                    allow:
                      description: allow are the only columns that templates may use. Defaults to all columns. Limited
                        to 300 items. An update replaces the running clients.
                      items:
                        maxLength: 100
                        minLength: 1
                        type: string
                      maxItems: 300
                      type: array
                      x-kubernetes-list-type: set
                      nullable: true
                    deny:
                      description: deny are columns that templates may not use. Limited to 300 items. An update
                        replaces the running clients.
                      items:
                        maxLength: 100
                        minLength: 1
                        type: string
                      maxItems: 300
                      type: array
                      x-kubernetes-list-type: set
                      nullable: true
                  type: object
                  nullable: true
                disclosure:
                  description: disclosure configures statistical disclosure control, with which Hanse's templates
                    guard against small groups that arise by accident. The hub cannot override these limits, but
                    they do not stop a partner who chooses a training's settings in order to single out individuals.
                    An update replaces the running clients.
                  properties:
                    minimumPersons:
                      description: minimumPersons is the number of people who must share a name, a category or a
                        group before it can leave. A value of 1 disables this check. Defaults to minimum-persons
                        in nodeConfig, or else to 5. Must be between 1 and 1000000. An update replaces the running
                        clients.
                      maximum: 1000000
                      minimum: 1
                      type: integer
                      format: int32
                      nullable: true
                    personsPerTerm:
                      description: personsPerTerm is the number of people that a study's model requires for each
                        of its terms. Defaults to persons-per-term in nodeConfig, or else to 3. Must be between
                        0 and 1000000. An update replaces the running clients.
                      maximum: 1000000
                      minimum: 0
                      type: integer
                      format: int32
                      nullable: true
                  type: object
                  x-kubernetes-validations:
                    - message: is empty; give minimumPersons or personsPerTerm, or leave it out to restrict nothing
                      rule: has(self.minimumPersons) || has(self.personsPerTerm)
                  nullable: true
                results:
                  description: results specifies where results are kept at the edge. Results are the files that
                    an app writes to its working directory, and the arrays that it keeps in context.state, such
                    as personal layers. Each training gets its own NAMESPACE/NAME directory. If unset, results are
                    removed with the training. An update replaces the running clients.
                  properties:
                    persistentVolumeClaim:
                      description: persistentVolumeClaim references a PersistentVolumeClaim (PVC) in this namespace
                        that clients can write to. An update replaces the running clients.
                      properties:
                        claimName:
                          description: claimName is the name of the PersistentVolumeClaim. Required. Limited to
                            253 characters. An update replaces the running clients.
                          maxLength: 253
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                          type: string
                      required:
                        - claimName
                      type: object
                    hostPath:
                      description: hostPath specifies a directory on the node that user 65532 can write to. An update
                        replaces the running clients.
                      properties:
                        path:
                          description: path is the directory on the node. Required. Limited to 4096 characters.
                            An update replaces the running clients.
                          maxLength: 4096
                          minLength: 1
                          pattern: ^/[^\x00]*$
                          type: string
                      required:
                        - path
                      type: object
                  type: object
                  x-kubernetes-validations:
                    - message: give exactly one of persistentVolumeClaim and hostPath
                      rule: '[has(self.persistentVolumeClaim), has(self.hostPath)].filter(given, given).size() ==
                        1'
                privacy:
                  description: privacy protects each person with differential privacy in all values that leave the
                    edge. A malicious app can still signal to the hub through load, so list the allowed apps in
                    your rule. Changing how the data is divided ends this edge's participation in running trainings.
                    Can be updated at any time.
                  properties:
                    unit:
                      description: 'unit is the unit of privacy, which is either all of a person''s data or one
                        row. Without recordKey, the rows of each table are divided by row number, so tables must
                        not change during a training. Possible values: Person, Record. Defaults to "Person". Updates
                        apply to trainings that start afterwards.'
                      enum:
                        - Person
                        - Record
                      type: string
                      default: Person
                      nullable: true
                    recordKey:
                      description: recordKey is the column that holds the person's key in each CSV or Parquet file.
                        If unit is Person, it defaults to spec.columns.person. Limited to 100 characters. Updates
                        apply to trainings that start afterwards.
                      maxLength: 100
                      minLength: 1
                      type: string
                      nullable: true
                    keys:
                      description: 'keys declares that each person''s key is spelled identically in all tables and
                        file names, as pseudonyms are. A person with two spellings then counts as two people, and
                        is protected less. If unset, keys with the same digits, such as P-007 and 7.0, are kept
                        together, as are keys without digits that have the same letters. Possible values: Exact.
                        Updates apply to trainings that start afterwards.'
                      enum:
                        - Exact
                      type: string
                      nullable: true
                    headerLines:
                      description: headerLines is the number of lines above the first record of each CSV file, such
                        as titles, column names and units. These lines are not protected, because every copy of
                        the app receives them. If unset, the header is one line, and a table is refused if that
                        line could be a record. Must be between 0 and 100. Updates apply to trainings that start
                        afterwards.
                      maximum: 100
                      minimum: 0
                      type: integer
                      format: int32
                      nullable: true
                    personFolders:
                      description: 'personFolders are the folders with one file or subfolder for each person, whose
                        name is the key and nothing else: images, train/*, or . for the volume itself. Limited to
                        32 items. Updates apply to trainings that start afterwards.'
                      items:
                        maxLength: 256
                        pattern: ^[^/\x00][^\x00]*$
                        type: string
                      maxItems: 32
                      type: array
                      x-kubernetes-list-type: set
                      nullable: true
                    sharedFiles:
                      description: sharedFiles are files or folders that every copy of the app gets, such as codes/*.csv.
                        They are not protected. Limited to 32 items. Updates apply to trainings that start afterwards.
                      items:
                        maxLength: 256
                        pattern: ^[^/\x00][^\x00]*$
                        type: string
                      maxItems: 32
                      type: array
                      x-kubernetes-list-type: set
                      nullable: true
                    parts:
                      description: parts is the number of parts for sample-and-aggregate, each of which is trained
                        on by one copy of the app. Doubling the parts halves the noise, whereas more records alone
                        do not lower it. Each part must have enough records for the app. With DP-SGD, the app runs
                        once on all records. Defaults to 30. Must be between 2 and 200. Updates apply to trainings
                        that start afterwards.
                      default: 30
                      maximum: 200
                      minimum: 2
                      type: integer
                      format: int32
                      nullable: true
                    epsilon:
                      description: epsilon is the total privacy budget per unit across all trainings, from 0.01
                        to 100. Datasets that have or had the same spec.name or volume share their spending. Defaults
                        to "3". Limited to 42 characters. Can be updated at any time.
                      default: '3'
                      maxLength: 42
                      pattern: ^[0-9]{1,18}(\.[0-9]{1,18})?([eE][-+]?[0-9]{1,2})?$
                      type: string
                      nullable: true
                    delta:
                      description: delta is the delta of the guarantee, from 1e-12 to 0.01. Keep it far below 1
                        divided by the number of people. Defaults to "1e-5". Limited to 42 characters. Can be updated
                        at any time.
                      default: '1e-5'
                      maxLength: 42
                      pattern: ^[0-9]{1,18}(\.[0-9]{1,18})?([eE][-+]?[0-9]{1,2})?$
                      type: string
                      nullable: true
                    noise:
                      description: 'noise allows the known members of secure aggregation to share the noise of updates
                        and metrics, regardless of their sizes. All of them must set it. This edge then adds only
                        part of the noise, so epsilon holds only if the others add their parts and keep them secret.
                        If unset, this edge adds the full noise. Removing the field takes effect immediately. Possible
                        values: Shared. Updates apply to trainings that start afterwards.'
                      enum:
                        - Shared
                      type: string
                      nullable: true
                    spentBefore:
                      description: spentBefore is an epsilon that has been spent but is not recorded in the gate's
                        budget file, for example on another cluster or before the file was lost. Limited to 42 characters.
                        Can be updated at any time.
                      maxLength: 42
                      pattern: ^[0-9]{1,18}(\.[0-9]{1,18})?([eE][-+]?[0-9]{1,2})?$
                      type: string
                      nullable: true
                    metrics:
                      description: 'metrics are the evaluation metrics that leave, with noise, for a tenth of a
                        training''s budget. A copy without a value counts as the middle of the range. With epsilon
                        3 and 30 parts, the noise of a single metric has a standard deviation of 0.15 of its range.
                        Defaults to [{"name": "accuracy", "minimum": "0", "maximum": "1"}]. Limited to 16 items.
                        Updates apply to trainings that start afterwards.'
                      default:
                        - name: accuracy
                          minimum: '0'
                          maximum: '1'
                      items:
                        properties:
                          name:
                            description: name is the app's name for the metric. Required. Limited to 128 characters.
                              Updates apply to trainings that start afterwards.
                            maxLength: 128
                            minLength: 1
                            type: string
                          minimum:
                            description: minimum is the lower bound to which values are clipped. Defaults to "0".
                              Limited to 38 characters. Updates apply to trainings that start afterwards.
                            maxLength: 38
                            pattern: ^-?[0-9]{1,18}(\.[0-9]{1,18})?$
                            type: string
                            nullable: true
                          maximum:
                            description: maximum is the upper bound to which values are clipped. Defaults to "1".
                              Limited to 38 characters. Updates apply to trainings that start afterwards.
                            maxLength: 38
                            pattern: ^-?[0-9]{1,18}(\.[0-9]{1,18})?$
                            type: string
                            nullable: true
                        required:
                          - name
                        type: object
                        x-kubernetes-validations:
                          - fieldPath: .maximum
                            message: maximum must be above minimum
                            rule: '(has(self.minimum) ? double(self.minimum) : 0.0) < (has(self.maximum) ? double(self.maximum)
                              : 1.0)'
                      maxItems: 16
                      type: array
                      x-kubernetes-list-map-keys:
                        - name
                      x-kubernetes-list-type: map
                      nullable: true
                    copiesAtOnce:
                      description: copiesAtOnce is the number of copies of the app that run at the same time, while
                        the others wait for their turn. With replyTime Fixed, copies start one second into their
                        turn, even if earlier ones are still running. If unset, all copies run at the same time.
                        Must be between 1 and 200. Updates apply to trainings that start afterwards.
                      maximum: 200
                      minimum: 1
                      type: integer
                      format: int32
                      nullable: true
                    turnSeconds:
                      description: turnSeconds is the number of seconds that the copies of one turn have to start
                        and reply. A copy that is late counts as no change. All turns together must fit within the
                        training's round.deadlineSeconds. Defaults to 50. Must be between 1 and 86400. Can be updated
                        at any time.
                      default: 50
                      maximum: 86400
                      minimum: 1
                      type: integer
                      format: int32
                      nullable: true
                    replyTime:
                      description: 'replyTime specifies whether each turn lasts turnSeconds, or ends when its copies
                        have answered. With WhenReady, an app can signal data by being slow, so use it only for
                        apps that you trust. Possible values: Fixed, WhenReady. Defaults to "Fixed". Can be updated
                        at any time.'
                      enum:
                        - Fixed
                        - WhenReady
                      type: string
                      default: Fixed
                      nullable: true
                  type: object
                  x-kubernetes-validations:
                    - fieldPath: .epsilon
                      message: epsilon must be from 0.01 to 100
                      rule: double(self.epsilon) >= 0.01 && double(self.epsilon) <= 100.0
                    - fieldPath: .delta
                      message: delta must be from 1e-12 to 0.01
                      rule: double(self.delta) >= 0.000000000001 && double(self.delta) <= 0.01
                  nullable: true
                declare:
                  description: declare specifies what the hub may know about the data. Can be updated at any time.
                  properties:
                    examples:
                      description: examples is the number of examples to declare to the hub. It is required by rules
                        with release or secureAggregation. If unset, the hub learns only what the app reports. Must
                        be between 1 and 9007199254740992. Can be updated at any time.
                      maximum: 9007199254740992
                      minimum: 1
                      type: integer
                      format: int64
                    schemaDigest:
                      description: schemaDigest is the digest of the data's schema. If unset, the hub does not know
                        it. Limited to 71 characters. Can be updated at any time.
                      maxLength: 71
                      pattern: ^sha256:[0-9a-f]{64}$
                      type: string
                  type: object
                  default: {}
                labels:
                  description: labels are labels that the hub can read. Limited to 64 entries. Can be updated at
                    any time.
                  additionalProperties:
                    maxLength: 63
                    pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$
                    type: string
                  maxProperties: 64
                  type: object
              required:
                - name
                - volume
              type: object
              x-kubernetes-validations:
                - fieldPath: .results
                  message: the copies of an app could exchange data through results; leave it out of a private dataset
                  rule: '!has(self.privacy) || !has(self.results)'
                - fieldPath: .privacy.recordKey
                  message: 'name the persons with recordKey or personFolders, or in spec.columns.person, or set
                    unit: Record if each has one row'
                  rule: '!has(self.privacy) || self.privacy.unit == ''Record'' || has(self.privacy.recordKey) ||
                    (has(self.columns) && has(self.columns.person)) || (has(self.privacy.personFolders) && self.privacy.personFolders.size()
                    > 0)'
                - rule: self.name == oldSelf.name
                  message: name cannot change after creation; create another EdgeDataset instead
                  fieldPath: .name
            status:
              description: status is the most recently observed state of the dataset. Populated by the edge agent.
              properties:
                observedGeneration:
                  description: observedGeneration is the metadata.generation that this status describes, or -1 before
                    the first one is processed. Populated by the edge agent.
                  maximum: 4611686018427387904
                  minimum: -1
                  type: integer
                  format: int64
                privacy:
                  description: privacy reports the budget of a private dataset. Populated by the edge agent.
                  properties:
                    spentEpsilon:
                      description: spentEpsilon is the epsilon that all trainings together have spent. Populated
                        by the edge agent.
                      maxLength: 42
                      pattern: ^[0-9]{1,18}(\.[0-9]{1,18})?([eE][-+]?[0-9]{1,2})?$
                      type: string
                    leftEpsilon:
                      description: leftEpsilon is the epsilon that has not been spent yet, including reservations.
                        Epsilons compose to less than their sum. Populated by the edge agent.
                      maxLength: 42
                      pattern: ^[0-9]{1,18}(\.[0-9]{1,18})?([eE][-+]?[0-9]{1,2})?$
                      type: string
                    message:
                      description: message reports why nothing is being sent, how many copies have replied, and
                        who has reserved budget. Populated by the edge agent.
                      default: ''
                      maxLength: 32768
                      type: string
                  required:
                    - spentEpsilon
                    - leftEpsilon
                  type: object
                trainings:
                  description: trainings are the trainings that are currently using the dataset, as NAMESPACE/NAME.
                    Populated by the edge agent.
                  items:
                    maxLength: 317
                    type: string
                  maxItems: 1000
                  type: array
                  x-kubernetes-list-type: set
                clients:
                  description: clients are the clients that should stop when idle. Their times are updated at each
                    change of the message, and otherwise every five minutes. Populated by the edge agent.
                  items:
                    properties:
                      training:
                        description: training is the client's training, as NAMESPACE/NAME. Populated by the edge
                          agent.
                        maxLength: 317
                        type: string
                      message:
                        description: message reports whether the client is stopped, or why it cannot be stopped.
                          Populated by the edge agent.
                        maxLength: 256
                        type: string
                      heldSeconds:
                        description: heldSeconds is the number of seconds that the client has run since the agent
                          started. Populated by the edge agent.
                        maximum: 9007199254740992
                        minimum: 0
                        type: integer
                        format: int64
                      usedSeconds:
                        description: usedSeconds is the number of those seconds in which the client had an open
                          message. Populated by the edge agent.
                        maximum: 9007199254740992
                        minimum: 0
                        type: integer
                        format: int64
                    required:
                      - training
                      - message
                      - heldSeconds
                      - usedSeconds
                    type: object
                  maxItems: 1000
                  type: array
                  x-kubernetes-list-type: atomic
                reloaded:
                  description: reloaded repeats the annotation hanse.dev/reload once no client has the earlier data
                    open. Populated by the edge agent.
                  maxLength: 256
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

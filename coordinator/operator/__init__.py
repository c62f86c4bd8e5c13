"""The coordinator manages trainings and clusters on the hub. It follows Kubernetes' operator pattern.

Data passes through its packages in this order:

1. `handlers`: kopf reports each change of a FederatedTraining or an EdgeCluster. `controllers` then has the
   affected training planned again, and applies the plan.
2. `planning`: pure functions. They decide which clusters take part, what should run, and what the status
   says.
3. `enrollment`: edges join with one-time tokens. The certificate authority issues and renews certificates.
4. `sessions`: open gRPC streams with edge agents and aggregators. They send assignments and receive reports.
5. `aggregators`: starts, watches and removes one aggregator for each training, as a process or as a Job.
6. `storage`: app bundles, the history of rounds, and the Kubernetes objects around trainings.
7. `sni_router`: Envoy's configuration, which forwards TLS connections to the coordinator or to an aggregator.
8. `model_services`: serves the trained models that ModelService resources name.

`kube` has leader election and Events.

Start reading in `handlers`, which names each kind's reconciler. `server` connects these parts. `local_hub`
runs everything as local processes, `cluster_hub` runs it in Kubernetes.
"""

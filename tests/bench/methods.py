"""How each part of docs/reference/benchmarks.md is measured.

A part without a method is not on that page. Give none to a part that times a single run.
"""

BY_PART = {
    "realistic": """
        Two sites train a model of 45 MB with torch, on one thread each: 12 batches of 32 synthetic
        images in a round, then FedAvg without evaluation. Each site has a link of 100 Mbit/s with a round
        trip of 20 ms, which is a proxy on loopback without packet loss. All systems run the same training
        function. NVFLARE is a provisioned server and two clients with mutual TLS, and runs its recipe for
        FedAvg with default settings.

        The systems run in turns, three times each, and a run gives the median of three rounds. The table has
        the median of the runs, with the lowest and the highest time.

        "Neither training nor transfer" is a system's own share: a
        round, less the training of the slower site, the transfer time for the counted bytes, and one round
        trip. The server's memory is the peak of its processes together (PSS), sampled twice a second.
    """,
    "distilbert": """
        The method is that of the ResNet-18. The model is a classifier of 268 MB with random weights, and a
        round has 4 batches of 32 texts with 32 tokens.
    """,
    "ranks": """
        One site trains the ResNet-18 with DistributedDataParallel, on two ranks with gloo and one CPU each.
        Hanse is `hanse simulate` with `spec.client.processes`, a gate and mTLS on loopback. Under `torchrun`,
        a loop calls the same training function, and sends the model nowhere. Both run three times, in turns,
        and a run's first round of three does not count. The memory is the peak of all processes (PSS).
    """,
    "start": "Each time begins with the command, and includes Python's imports. All run three times.",
    "second-run": """
        A small network trains on three edges, and all packages are cached. The time runs from the command to
        the end of the first round. The lower bound is a script that imports the same modules, and trains
        the three partitions in a loop. Both run five times, in turns.
    """,
    "images": """
        An image's size is that of its layers without compression. For what an edge pulls, see
        [An idle edge](#an-idle-edge).
    """,
    "idle-edge": """
        An edge pulls each layer once, compressed. Memory (the working set) and CPU are the kubelet's figures
        for the agent's pod, which includes the gate and the probes. They are measured for 90 seconds on a
        bare lab, while the edge is connected and offers one dataset.
    """,
    "edit": """
        A lab has a hub and one edge. The time runs from the start of `hanse apply` with changed code until
        the ClientApp runs that code. The lower bound is one pod on the hub and one at the edge, which start
        together and import the app. Hanse starts its two pods one after the other.
    """,
    "rounds": """
        Two clients train and evaluate with FedAvg. The app only changes one value of each of ten float32
        arrays, so a round is all overhead. The first round does not count.

        - **Hanse** is `hanse simulate`: hub, agents, gates and clients as processes, with mutual TLS.
        - **The lower bound** is what no host can avoid: four transfers with mutual TLS, the app's copies,
          one hash on each side, updates to files, check and average.
        - **A relay** is the least that a gate must do: it ends TLS, begins it again, and hashes what leaves.
        - **The bare channel** is a gRPC server with mutual TLS that only sends and receives the models.
        - **Stock Flower** is `flower-superlink`, two `flower-supernode` and `flwr run`, with TLS.
    """,
    "reconnect": """
        The time runs from when a local hub listens until 3,000 agents have their lists of assignments. The
        hub has one core and no training. The agents' links share one process. The figures are medians of
        three runs.
    """,
    "memory": """
        The peak is the kernel's high-water mark (VmHWM) after four rounds. A figure in models is how much
        higher the peak is with 100 MB than with 1 MB, divided by that difference.
    """,
    "gate": """
        The app only returns the model. The gates report their CPU time, without their imports.
        Each time is the mean of 60 rounds with 1 MB, or of 8 rounds with 100 MB.
    """,
    "sandbox": """
        The same clients run as plain processes, and in the sandbox that a machine's agent makes.
        Each way has 40 starts, and two trainings of 100 rounds.
    """,
    "slow-lines": """
        Synthetic models pass a proxy between gate and aggregator, with 60 ms each way and no packet loss. A
        share of the bytes or of the time compares with the plain model. With `NextRound`, one edge downloads
        for two rounds, and the figure counts the rounds until the hub uses that edge's update.
        Each time is the median of three measurements.
    """,
    "bandwidth": """
        Two trainings each download and upload a model of 2.5 MB at the same time, through their gates. The
        link has 8 Mbit/s and a queue of 200 ms in each direction, and consists of network namespaces with
        the kernel's TCP. Its router counts the bytes on the wire, with all headers. The other traffic is a
        ping every 20 ms that crosses only this link, while the hub is a further round trip away. Each case
        measures the idle link first. The part needs root.
    """,
    "packages": """
        A lab has a hub and one edge. The app brings one small wheel and a file of random bytes. The edge's
        router counts the bytes. A negative figure for memory means that it did not grow.
    """,
    "hospitals": """
        The example of `make simulate` has 20 rounds. It runs three times in Hanse. Flower's simulation runs
        it once, and its first round does not count because it starts the workers.
    """,
    "tables": "Hanse and pandas read the same synthetic CSV file three times.",
    "file-serving": """
        curl uploads random bytes to a predictor that only hashes them, so the figures show the server's own
        cost. For comparison, a plain aiohttp handler streams the file to disk and calls the same predictor.
        Each time is the median of seven requests, which alternate between the servers.
    """,
    "everyday": """
        Each job runs through the interface that a user has, in turns with a baseline that does the same work
        without Hanse's checks. All times are CPU times. Those of a command include its start and all its
        processes, and are medians of three, except that a million rows or lines run once. Calls and requests
        are medians of five turns, after one that is not counted.

        | job | baseline |
        | --- | --- |
        | `run.predict` of a data frame | a scikit-learn pipeline that imputes, scales and encodes |
        | a request to `hanse serve`, as a JSON list of rows | FastAPI with that pipeline |
        | `hanse simulate` with three edges | a script that reads with pandas and fits that pipeline |
        | `hanse audit show` | `json.loads` of each line |
        | `hanse audit verify` and `report` | the same, with each line's hash and signature checked |
        | `hanse runs list`, and `hanse ui` up to its list | `json.loads` of each run's status and report |

        The synthetic table has eight columns of numbers, of which seven have 5 % missing values, two columns
        of categories, and a label with two classes. Both models are logistic regressions.
    """,
    "scoring": """
        `hanse predict` writes a prediction for each row of a synthetic CSV file. For comparison, a training's
        client reads the same file. Each runs once, in a process of its own. Plain numbers are much quicker
        to parse, so the ratio is higher for a table that contains nothing else.
    """,
    "study": """
        Hanse's three sites and statsmodels fit the same model to the same synthetic rows. Each time begins
        with the start of the process. Both run three times, in turns.
    """,
    "sweep": """
        Two of [the guide's 18 runs](../guide/experiments.md#compare-methods-on-non-iid-partitions)
        train on ten edges for 20 rounds: SCAFFOLD, alpha 0.1 and two seeds. Short runs have the guide's two
        local epochs. Long runs have enough epochs for about 60 s of training on this machine. The
        plain loop trains one run on each core, and sends and stores nothing. Flower starts its simulation for
        each run, with a worker for each core. Each system is timed once, from the start of its process. The
        memory is the peak of all processes together (PSS). Accuracy and loss must agree within 1e-6 in short
        runs, which is enough to find a learning rate that is 1 % off. Long runs amplify rounding errors, so
        they must only agree within 0.01.
    """,
    "history": """
        A coordinator and an agent run as processes, with a real API server and 20 ready ModelServices, each
        in its own namespace and with its own training. The other trainings have ended, each with four
        clusters and ten entries of metrics. A tenth of them have failed, and are in the agent's list. No
        pod runs, so the benchmark reports the Deployments as ready.

        Times are the coordinator's CPU times unless the row says otherwise, and medians of five where the
        event is short. The idle minute has no scrape. A reconnect follows a reset of the agent's connection,
        and its lower bound is a reconnect with an empty list plus the encoding of the full list. A restart
        lasts from the start of the process until the agent has its list, and includes the agent's delay
        before it reconnects and a scrape each second. For comparison, the benchmark's own process lists the
        trainings and parses each spec and status. The requests of a service are all that the API server
        counts for the kinds that services use, divided by 20. After the restart, the benchmark checks that
        the agent has kept the state of all failed trainings, retries the oldest of them, and serves the
        oldest model.
    """,
    "many-edges": """
        `hanse simulate --pool` runs an app that only returns its model. The memory is the peak of all
        processes together (PSS), sampled once a second.
    """,
    "sampled": """
        In each round, 50 sites train a CNN of 6.5 MB with torch, on 5 batches of 10 synthetic images, and
        FedAvg averages their models. Hanse runs the app with `hanse simulate --pool`, and Flower runs the
        same app with a Ray worker for each core. The plain loop and pfl 0.6 train in one process and send
        nothing, so the number of sites does not affect them.

        Each system runs once, for four rounds. The table has the median of the last three rounds, with the
        lowest and the highest time, and the time from the command to the end of the first round. The memory
        is the peak of all processes together (PSS), sampled once a second.
    """,
    "sampled-text": """
        The method is that of [the previous section](#a-few-of-many-edges-train), except that 20 of 300 sites
        train an LSTM of 17.5 MB on synthetic texts.
    """,
    "growth": """
        Each figure compares the median of the last tenth of the rounds with that of the second tenth. The
        short rounds are 3,000, with a model of 10 kB and two clients. The others are 40, with 300 clients
        that share one process.
    """,
    "gigabyte": """
        The method is that of [a round with two clients](#a-round-with-two-clients), except that the app takes
        at least half a second, so that the clients save each reply on their disk as they do after real
        training. The lower bound syncs nothing to the disk, and unlike Hanse's clients, it does not ask for
        huge pages when it serializes or receives an array.
    """,
}

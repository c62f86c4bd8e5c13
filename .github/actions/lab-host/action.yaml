# kubelet does not start in a job's container: with cgroup v2, a cgroup that has processes cannot delegate controllers.
name: lab host
description: Prepares the runner itself for labs, and adds the shell `as-root`.

runs:
  using: composite
  steps:
    - uses: actions/setup-python@ece7cb06caefa5fff74198d8649806c4678c61a1 # v6.3.0
      with: {python-version: "3.11"}
    # The tests bring their own kind. With the runner's, they would skip all that needs a bare lab.
    - name: Make room on the disk, and lift Ubuntu's limits
      if: runner.environment == 'github-hosted'
      shell: bash
      run: |
        sudo rm -rf /usr/local/.ghcup /usr/local/lib/android /usr/share/dotnet /usr/share/swift /usr/local/bin/kind
        sudo sysctl -w fs.inotify.max_user_instances=1024 kernel.apparmor_restrict_unprivileged_userns=0
        sudo modprobe --all br_netfilter nfnetlink_queue
        chmod o+x "$HOME"
    - name: Install packages and the shell
      shell: bash
      run: |
        sudo apt-get update
        sudo apt-get install -y debian-archive-keyring iproute2 lsof
        sudo git config --system --add safe.directory '*'
        sudo install /dev/stdin /usr/local/bin/as-root << 'END'
        #!/bin/sh
        exec sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" bash -e -o pipefail "$@"
        END
    # Later builds take the base layer from this cache. Otherwise they would make it from Ubuntu's packages.
    - name: Build the images' base from Debian's packages
      shell: bash
      run: |
        mkdir -p "$HOME/.cache/hanse/lab"
        docker run --rm --volume "$PWD:/source:ro" --volume "$HOME/.cache/hanse:/root/.cache/hanse" python:3.11-bookworm \
          sh -ec 'apt-get update; cp -r /source /clone; cd /clone; python tools/environment.py .venv base; .venv/bin/hanse lab images build'

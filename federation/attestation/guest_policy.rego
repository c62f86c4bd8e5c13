# What the host may ask of the Kata agent in an aggregator's guest. The agent refuses requests without a rule.
# guest_policy.py adds `image` and `command`.
package agent_policy

import future.keywords.every
import future.keywords.if
import future.keywords.in

default AllowRequestsFailingPolicy := false
default CopyFileRequest := false
default CreateContainerRequest := false
default CreateSandboxRequest := false
default ExecProcessRequest := false
default SetPolicyRequest := false
default WriteStreamRequest := false

# The life of the pod, its network and its log belong to the host.
AddARPNeighborsRequest := true
DestroySandboxRequest := true
GetOOMEventRequest := true
GuestDetailsRequest := true
OnlineCPUMemRequest := true
ReadStreamRequest := true
RemoveContainerRequest := true
RemoveStaleVirtiofsShareMountsRequest := true
SignalProcessRequest := true
StartContainerRequest := true
StatsContainerRequest := true
UpdateInterfaceRequest := true
UpdateRoutesRequest := true
WaitProcessRequest := true

# The host writes only into its own volumes, and no link leads out of them.
host_volume := `^/run/kata-containers/shared/containers/(passthrough/)?(watchable/)?[0-9a-f]{64}-[0-9a-f]{16}-[^/]+`

memory_volume := `^/run/kata-containers/sandbox/(shm|ephemeral/[a-z0-9-]+)$`

host_paths := {
	"/dev/termination-log", "/etc/hostname", "/etc/hosts", "/etc/resolv.conf",
	"/run/hanse/aggregator", "/run/hanse/app", "/run/hanse/credentials",
	"/run/hanse/first-model-store", "/run/hanse/model-store",
}

memory_paths := {"/dev/shm", "/tmp"}

kernel_paths := {
	"/dev": "tmpfs", "/dev/mqueue": "mqueue", "/dev/pts": "devpts",
	"/proc": "proc", "/sys": "sysfs", "/sys/fs/cgroup": "cgroup",
}

fixed_variables := {
	"FLWR_TELEMETRY_ENABLED=0", "HF_HUB_CACHE=/usr/share/huggingface/hub", "HOME=/tmp", "LANG=C.UTF-8",
	"PATH=/usr/local/bin:/usr/bin:/bin", "PYTHONDONTWRITEBYTECODE=1", "PYTHONHASHSEED=0", "PYTHONUNBUFFERED=1",
	"SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt", "USER=hanse",
}

free_variables := `^(HOSTNAME|HOST_IP|(POD|KUBERNETES)_[A-Z0-9_]+|[A-Z_]+_THREADS|GPG_KEY|PYTHON_(VERSION|SHA256))=`

climbs(path) if ".." in split(path, "/")

CopyFileRequest if {
	input.file_type in {"Regular", "Directory"}
	regex.match(host_volume, input.path)
	not climbs(input.path)
}

CopyFileRequest if {
	input.file_type == "Symlink"
	regex.match(concat("", [host_volume, `/(\.\.)?[A-Za-z0-9_][^/]*$`]), input.path)
	not startswith(input.symlink_target, "/")
	not climbs(input.symlink_target)
}

CreateSandboxRequest if {
	input.guest_hook_path == ""
	count(input.kernel_modules) == 0
	input.sandbox_pidns == false
	every storage in input.storages { is_memory(storage) }
}

CreateContainerRequest if {
	regex.match(`^[0-9a-f]{64}$`, input.container_id)
	input.OCI.Root.Path == concat("/", ["/run/kata-containers", input.container_id, "rootfs"])
	input.OCI.Root.Readonly == true
	input.OCI.Process.NoNewPrivileges == true
	input.OCI.Process.Terminal == false
	input.OCI.Hooks == null
	input.OCI.Linux.Seccomp == null
	input.sandbox_pidns == false
	count(input.devices) == 0
	count(input.shared_mounts) == 0
	count(input.OCI.Linux.Devices) == 0
	every name, _ in input.OCI.Annotations { not startswith(name, "cdi.k8s.io/") }
	every name, _ in input.OCI.Linux.Sysctl { name in {"net.ipv4.ip_unprivileged_port_start", "net.ipv4.ping_group_range"} }
	every path in input.OCI.Linux.MaskedPaths { regex.match(`^/(proc|sys)/[a-z0-9_/-]+$`, path) }
	every namespace in input.OCI.Linux.Namespaces { is_allowed_namespace(namespace) }
	some own in input.OCI.Linux.Namespaces
	own.Type in {"mount", "mnt"}
	every mount in input.OCI.Mounts { is_allowed_mount(mount) }
	pulls := [storage | some storage in input.storages; not is_memory(storage)]
	count(pulls) == 1
	pulls[0].driver == "image_guest_pull"
	pulls[0].mount_point == input.OCI.Root.Path
	is_allowed_program(pulls[0])
}

# For a sandbox, the agent takes the pause program from the measured guest.
is_allowed_program(pull) if {
	input.OCI.Annotations["io.kubernetes.cri.container-type"] == "sandbox"
	count(pull.driver_options) == 1
	options := json.unmarshal(trim_prefix(pull.driver_options[0], "image_guest_pull="))
	options.metadata["io.kubernetes.cri.container-type"] == "sandbox"
	input.OCI.Process.Args == ["/pause"]
}

is_allowed_program(pull) if {
	endswith(pull.source, image)
	process := input.OCI.Process
	process.Args == command
	process.Cwd == "/run/hanse/aggregator"
	process.User.UID > 0
	count([name | some names in process.Capabilities; some name in names]) == 0
	every variable in process.Env { is_allowed_variable(variable) }
	"HOME=/tmp" in process.Env
	"PATH=/usr/local/bin:/usr/bin:/bin" in process.Env
}

is_allowed_variable(variable) if variable in fixed_variables

is_allowed_variable(variable) if regex.match(free_variables, variable)

is_allowed_namespace(namespace) if namespace.Path == ""

is_allowed_namespace(namespace) if namespace.Type == "network"

is_memory(storage) if {
	[storage.driver, storage.fstype] == ["ephemeral", "tmpfs"]
	storage.source in {"tmpfs", "shm"}
	regex.match(memory_volume, storage.mount_point)
	every option in storage.options { regex.match(`^(noexec|nosuid|nodev|(mode|size|fsgid)=[0-9]+)$`, option) }
}

is_allowed_mount(mount) if {
	mount.type_ == kernel_paths[mount.destination]
	mount.source == mount.type_
	every option in mount.options { not contains(option, "bind") }
}

is_allowed_mount(mount) if {
	mount.type_ == "bind"
	mount.destination in memory_paths
	regex.match(memory_volume, mount.source)
}

is_allowed_mount(mount) if {
	mount.type_ == "bind"
	mount.destination in host_paths
	regex.match(concat("", [host_volume, "$"]), mount.source)
}

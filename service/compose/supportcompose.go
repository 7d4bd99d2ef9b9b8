package compose

import (
	"slices"
)

// composeFields holds the rows that replace those of Fields under ComposeSemantics. Each path is also in Fields.
var composeFields = []Field{
	{"jobs", Honored, "[each becomes a service](#jobs) in the mode replicated-job"},
	{"services.*.annotations", Warned, "services do not support annotations; use labels"},
	{"services.*.attach", Honored, "has no effect, as with docker compose up -d"},
	{"services.*.blkio_config", Warned, "disk I/O cannot be limited for services"},
	{"services.*.build", Honored, "images are built on a cluster node, also if the service sets image. Unsupported build fields are errors only " +
		"if the service is built"},
	{"services.*.build.cache_from", Warned, "builds use the local cache of the node that ran the previous build"},
	{"services.*.build.cache_to", Warned, "builds use the local cache of the node that ran the previous build"},
	{"services.*.build.isolation", Warned, "only available on Windows"},
	{"services.*.build.network", Honored, "default or none; with other values, the default network is used, with a warning"},
	{"services.*.build.no_cache_filter", Warned, "all stages use the cache; use no_cache or --no-cache to repeat all of them"},
	{"services.*.build.provenance", Warned, "attestations need a registry, and images built in the cluster are not stored in a registry"},
	{"services.*.build.sbom", Warned, "attestations need a registry, and images built in the cluster are not stored in a registry"},
	{"services.*.build.secrets[].uid", Warned, "set the uid in the Dockerfile, with RUN --mount=type=secret"},
	{"services.*.build.secrets[].gid", Warned, "set the gid in the Dockerfile, with RUN --mount=type=secret"},
	{"services.*.build.secrets[].mode", Warned, "set the mode in the Dockerfile, with RUN --mount=type=secret"},
	{"services.*.build.tags", Warned, "the cluster chooses the name of the built image; only the project's other services can use these names"},
	{"services.*.build.ulimits", Warned, "builds use the ulimits of the Docker Engine that runs them"},
	{"services.*.cgroup", Honored, "host is converted to the label shoal.host-namespaces, if the swarm allows it"},
	{"services.*.container_name", Honored, "a DNS name of the service on its networks; the containers have the names of their tasks; " +
		"refused with several replicas if the service writes to a volume"},
	{"services.*.cpu_count", Warned, "only available on Windows; use cpus"},
	{"services.*.cpu_percent", Warned, "only available on Windows; use cpus"},
	{"services.*.cpu_period", Honored, "see cpu_quota"},
	{"services.*.cpu_quota", Honored, "divided by cpu_period, and converted to cpus"},
	{"services.*.cpu_shares", Warned, "all tasks have the same CPU weight; use cpus to limit a service"},
	{"services.*.cpuset", Warned, "tasks run on all CPUs of their node; use cpus to limit a service"},
	{"services.*.depends_on", Honored, "a dependency that is not defined, or whose profile is not enabled, is refused unless it has required: false"},
	{"services.*.depends_on.*.condition", Honored, "a service that another waits for with service_completed_successfully becomes a job"},
	{"services.*.depends_on.*.restart", Honored, "a deployment that replaces the tasks of the dependency restarts the service"},
	{"services.*.deploy.resources.reservations.devices[].device_ids", Warned, gpuIDsNote},
	{"services.*.deploy.restart_policy.condition", Honored, "none, on-failure, any, and the values of restart"},
	{"services.*.env_file", Honored, "quotes, comments and variables are interpreted as in Docker Compose, unless the format is raw"},
	{"services.*.environment", Honored, "NAME= is empty; NAME alone takes its value from the environment or from .env"},
	{"services.*.expose", Honored, "services on the same network reach each other on every port"},
	{"services.*.gpus[].device_ids", Warned, gpuIDsNote},
	{"services.*.ipc", Honored, "host is converted to the label shoal.host-namespaces, if the swarm allows it; " +
		"service: makes a sidecar; container: is refused"},
	{"services.*.labels", Honored, "Traefik labels create routes, unless the project runs Traefik itself; shoal's settings apply to the service"},
	{"services.*.links", Honored, "the service starts after the linked service; an alias resolves for all services on their common networks"},
	{"services.*.mem_swappiness", Honored, "converted to the label shoal.memory-swappiness"},
	{"services.*.memswap_limit", Honored, "converted to the label shoal.memory-swap"},
	{"services.*.network_mode", Honored, "none, host, or the name of a network; services with bridge share an overlay network of their own; " +
		"service: makes a sidecar; container: is refused"},
	{"services.*.networks.*.ipv4_address", Honored, "[the service's virtual IP](#fixed-ip-addresses)"},
	{"services.*.networks.*.ipv6_address", Warned, "the cluster assigns the IPv6 addresses of tasks; connect to the service by its name"},
	{"services.*.networks.*.mac_address", Warned, "MAC addresses are assigned by the cluster"},
	{"services.*.oom_kill_disable", Warned, "the kernel kills a task that exceeds its memory limit"},
	{"services.*.pid", Honored, "host is converted to the label shoal.host-namespaces, if the swarm allows it; " +
		"service: makes a sidecar; container: is refused"},
	{"services.*.platform", Honored, "converted to a constraint on node.platform.arch; 32-bit and other platforms cause a warning"},
	{"services.*.ports[].app_protocol", Honored, "only describes the port"},
	{"services.*.ports[].name", Honored, "only describes the port"},
	{"services.*.pull_policy", Honored, "always, daily, weekly and every_ look up the tag of an unchanged image again; " +
		"never does not look it up, but a node that does not have the image still pulls it"},
	{"services.*.restart", Honored, "used if deploy.restart_policy is not set; the default is always for a server, " +
		"on-failure for other services, and \"no\" for a job"},
	{"services.*.security_opt", Honored, "no-new-privileges, seccomp=unconfined, apparmor=unconfined and label; other options are refused"},
	{"services.*.shm_size", Honored, "converted to a tmpfs at /dev/shm"},
	{"services.*.storage_opt", Warned, "the size of a container's file system cannot be limited for services"},
	{"services.*.tmpfs", Honored, "with the options size, mode, ro and exec; most other options cause a warning"},
	{"services.*.userns_mode", Honored, "host is converted to the label shoal.host-namespaces, if the swarm allows it"},
	{"services.*.uts", Honored, "host is converted to the label shoal.host-namespaces, if the swarm allows it"},
	{"services.*.volumes[].bind.create_host_path", Honored, "the node creates a missing directory, except for sockets, /etc/localtime, " +
		"and paths in /dev, /proc and /sys"},
	{"services.*.volumes_from", Honored, "the volumes and bind mounts that the Compose file gives the other service; " +
		"makes a sidecar unless one of the two is a job; container: is refused"},
	{"networks.*.driver", Honored, "overlay (the default); bridge is converted to overlay"},
	{"networks.*.enable_ipv4", Honored, "false is refused"},
}

const gpuIDsNote = "GPU IDs differ between nodes: a task gets as many GPUs of its node as the list has entries"

// upHint ends a message about something that works only under ComposeSemantics.
const upHint = `"shoal up" honors this field`

// fieldsFor returns the table of supported fields under the given semantics. Under SwarmSemantics, the note of a field
// that only ComposeSemantics honors says so.
func fieldsFor(semantics Semantics) []Field {
	fields := slices.Clone(Fields)
	for _, other := range composeFields {
		i := slices.IndexFunc(fields, func(f Field) bool { return f.Path == other.Path })
		switch f := &fields[i]; {
		case semantics == ComposeSemantics:
			*f = other
		case f.Path == "services.*.expose": // The field is unnecessary, so it is no reason to use another command.
		case f.Support != Honored && other.Support == Honored:
			f.Note += "; " + upHint
		}
	}
	return fields
}

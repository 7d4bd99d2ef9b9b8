package compose

import "strings"

// Support is how shoal treats a field of a Compose file.
type Support int

const (
	// Honored fields do what the Compose specification says.
	Honored Support = iota
	// Warned fields are ignored with a warning that gives the file and line. Either docker stack deploy
	// ignores these fields too, or services run well without them.
	Warned
	// Refused fields cause an error, because ignoring them would give services that differ from what their
	// author intended.
	Refused
)

func (s Support) String() string {
	return [...]string{"honored", "warning", "refused"}[s]
}

// Field is one row of the table of supported Compose fields. In the path, "*" stands for any key and "[]" for
// any list entry. If a field is not honored, the fields nested in it are not honored either.
type Field struct {
	Path    string
	Support Support
	Note    string
}

// Fields defines how each field of the Compose specification is supported under SwarmSemantics;
// composeFields has the differences under ComposeSemantics. The checks use both tables, docs/reference/compose.md shows
// them, and a test compares them with the schema of the specification.
var Fields = []Field{
	{"version", Honored, "any version is accepted; the field is not required"},
	{"name", Honored, "a stack name on the command line takes precedence"},
	{"include", Honored, ""},
	{"include[].path", Honored, ""},
	{"include[].env_file", Honored, ""},
	{"include[].project_directory", Honored, ""},
	{"services", Honored, ""},
	{"jobs", Refused, "use a service with deploy.mode replicated-job or global-job"},
	{"models", Refused, "running AI models is not supported"},

	{"services.*.annotations", Refused, "swarm services do not support annotations; use labels"},
	{"services.*.attach", Warned, "the output of a service is shown by \"shoal service logs\""},
	{"services.*.blkio_config", Refused, "not available for services"},
	{"services.*.build", Honored, "images are built on a cluster node; a service that also sets image is built only with " +
		"--build. Unsupported build fields are errors only if the service is built"},
	{"services.*.build.additional_contexts", Honored, "directories, git URLs, docker-image://IMAGE and service:NAME"},
	{"services.*.build.args", Honored, "a build argument without a value takes its value from the environment of the shoal command"},
	{"services.*.build.cache_from", Refused, "builds run on the node that ran the previous build, and use that node's local cache"},
	{"services.*.build.cache_to", Refused, "builds run on the node that ran the previous build, and use that node's local cache"},
	{"services.*.build.context", Honored, "a directory, or a git URL with an optional #REF:DIRECTORY"},
	{"services.*.build.dockerfile", Honored, ""},
	{"services.*.build.dockerfile_inline", Honored, ""},
	{"services.*.build.entitlements", Refused, "builds cannot run with extra privileges on nodes"},
	{"services.*.build.extra_hosts", Honored, ""},
	{"services.*.build.isolation", Refused, "only available on Windows"},
	{"services.*.build.labels", Honored, ""},
	{"services.*.build.network", Honored, "must be default or none; other values are rejected"},
	{"services.*.build.no_cache", Honored, ""},
	{"services.*.build.no_cache_filter", Refused, "use no_cache"},
	{"services.*.build.platforms", Honored, "each platform is built on a node of that platform; " +
		"defaults to the platforms of the nodes that can run the service"},
	{"services.*.build.privileged", Refused, "builds cannot run with extra privileges on nodes"},
	{"services.*.build.provenance", Refused, "attestations need a registry, and images built in the cluster are not stored in a registry"},
	{"services.*.build.pull", Honored, ""},
	{"services.*.build.sbom", Refused, "attestations need a registry, and images built in the cluster are not stored in a registry"},
	{"services.*.build.secrets", Honored, "only secrets that are defined with file or environment"},
	{"services.*.build.secrets[].source", Honored, ""},
	{"services.*.build.secrets[].target", Honored, "the ID of the secret in the Dockerfile"},
	{"services.*.build.secrets[].uid", Refused, "set the uid in the Dockerfile, with RUN --mount=type=secret"},
	{"services.*.build.secrets[].gid", Refused, "set the gid in the Dockerfile, with RUN --mount=type=secret"},
	{"services.*.build.secrets[].mode", Refused, "set the mode in the Dockerfile, with RUN --mount=type=secret"},
	{"services.*.build.shm_size", Honored, "requires Docker Engine 23 or later"},
	{"services.*.build.ssh", Refused, "the SSH agent is not forwarded to nodes: pass an SSH key as a build secret"},
	{"services.*.build.tags", Refused, "the cluster chooses the name of the built image"},
	{"services.*.build.target", Honored, ""},
	{"services.*.build.ulimits", Refused, "builds use the ulimits of the Docker Engine that runs them"},
	{"services.*.cap_add", Honored, ""},
	{"services.*.cap_drop", Honored, ""},
	{"services.*.cgroup", Warned, "not available for services"},
	{"services.*.cgroup_parent", Warned, "not available for services"},
	{"services.*.cgroupns_mode", Warned, "not available for services"},
	{"services.*.command", Honored, ""},
	{"services.*.configs", Honored, ""},
	{"services.*.configs[].source", Honored, ""},
	{"services.*.configs[].target", Honored, ""},
	{"services.*.configs[].uid", Honored, ""},
	{"services.*.configs[].gid", Honored, ""},
	{"services.*.configs[].mode", Honored, ""},
	{"services.*.container_name", Warned, "setting the container name is not supported: a service has many containers"},
	{"services.*.cpu_count", Refused, "use deploy.resources.limits.cpus"},
	{"services.*.cpu_percent", Refused, "use deploy.resources.limits.cpus"},
	{"services.*.cpu_period", Refused, "use deploy.resources.limits.cpus"},
	{"services.*.cpu_quota", Refused, "use deploy.resources.limits.cpus"},
	{"services.*.cpu_rt_period", Refused, "not available for services"},
	{"services.*.cpu_rt_runtime", Refused, "not available for services"},
	{"services.*.cpu_shares", Refused, "use deploy.resources.reservations.cpus"},
	{"services.*.cpus", Honored, "same as deploy.resources.limits.cpus"},
	{"services.*.cpuset", Refused, "not available for services"},
	{"services.*.credential_spec", Honored, "sent to the cluster, which rejects credential specs for Linux nodes"},
	{"services.*.credential_spec.config", Honored, ""},
	{"services.*.credential_spec.file", Honored, ""},
	{"services.*.credential_spec.registry", Honored, ""},
	{"services.*.depends_on", Honored, "during a deployment, a service is created or updated once its dependencies meet their " +
		"conditions; a dependency on a service from another file causes a warning"},
	{"services.*.depends_on.*.condition", Honored, "service_started, service_healthy, service_completed_successfully"},
	{"services.*.depends_on.*.required", Honored, ""},
	{"services.*.depends_on.*.restart", Warned, "updating a service does not restart the services that depend on it"},
	{"services.*.deploy", Honored, ""},
	{"services.*.deploy.endpoint_mode", Honored, "vip, dnsrr"},
	{"services.*.deploy.labels", Honored, "labels of the service, including shoal's settings"},
	{"services.*.deploy.mode", Honored, "replicated, global, replicated-job, global-job"},
	{"services.*.deploy.placement", Honored, ""},
	{"services.*.deploy.placement.constraints", Honored, ""},
	{"services.*.deploy.placement.max_replicas_per_node", Honored, ""},
	{"services.*.deploy.placement.preferences", Honored, ""},
	{"services.*.deploy.placement.preferences[].spread", Honored, ""},
	{"services.*.deploy.replicas", Honored, "if omitted, an existing service keeps its current replica count and a new service " +
		"gets 1. With the label shoal.autoscale, this is only the initial replica count"},
	{"services.*.deploy.resources", Honored, ""},
	{"services.*.deploy.resources.limits", Honored, ""},
	{"services.*.deploy.resources.limits.cpus", Honored, ""},
	{"services.*.deploy.resources.limits.memory", Honored, ""},
	{"services.*.deploy.resources.limits.pids", Honored, ""},
	{"services.*.deploy.resources.reservations", Honored, ""},
	{"services.*.deploy.resources.reservations.cpus", Honored, ""},
	{"services.*.deploy.resources.reservations.devices", Honored, "GPUs only; converted to the label shoal.gpus, if the swarm " +
		"allows it; the counts of several entries are added up"},
	{"services.*.deploy.resources.reservations.devices[].capabilities", Honored, "gpu, and NVIDIA driver capabilities such as " +
		"compute, utility and video"},
	{"services.*.deploy.resources.reservations.devices[].count", Honored, "a number, or all (the default)"},
	{"services.*.deploy.resources.reservations.devices[].device_ids", Refused, "tasks can run on any node, and GPU IDs differ between nodes; use count"},
	{"services.*.deploy.resources.reservations.devices[].driver", Honored, "nvidia (the default)"},
	{"services.*.deploy.resources.reservations.devices[].options", Refused, "Docker Engine has no driver options for GPUs"},
	{"services.*.deploy.resources.reservations.generic_resources", Honored, ""},
	{"services.*.deploy.resources.reservations.generic_resources[].discrete_resource_spec", Honored, ""},
	{"services.*.deploy.resources.reservations.generic_resources[].discrete_resource_spec.kind", Honored, ""},
	{"services.*.deploy.resources.reservations.generic_resources[].discrete_resource_spec.value", Honored, ""},
	{"services.*.deploy.resources.reservations.memory", Honored, ""},
	{"services.*.deploy.restart_policy", Honored, ""},
	{"services.*.deploy.restart_policy.condition", Honored, "none, on-failure, any"},
	{"services.*.deploy.restart_policy.delay", Honored, ""},
	{"services.*.deploy.restart_policy.max_attempts", Honored, ""},
	{"services.*.deploy.restart_policy.window", Honored, ""},
	{"services.*.deploy.rollback_config", Honored, ""},
	{"services.*.deploy.rollback_config.delay", Honored, ""},
	{"services.*.deploy.rollback_config.failure_action", Honored, ""},
	{"services.*.deploy.rollback_config.max_failure_ratio", Honored, ""},
	{"services.*.deploy.rollback_config.monitor", Honored, ""},
	{"services.*.deploy.rollback_config.order", Honored, ""},
	{"services.*.deploy.rollback_config.parallelism", Honored, ""},
	{"services.*.deploy.update_config", Honored, ""},
	{"services.*.deploy.update_config.delay", Honored, ""},
	{"services.*.deploy.update_config.failure_action", Honored, ""},
	{"services.*.deploy.update_config.max_failure_ratio", Honored, ""},
	{"services.*.deploy.update_config.monitor", Honored, ""},
	{"services.*.deploy.update_config.order", Honored, ""},
	{"services.*.deploy.update_config.parallelism", Honored, ""},
	{"services.*.develop", Warned, "for development only"},
	{"services.*.device_cgroup_rules", Refused, "not available for services"},
	{"services.*.devices", Honored, "converted to the label shoal.devices, if the swarm allows it; docker stack deploy ignores this field"},
	{"services.*.devices[].permissions", Honored, ""},
	{"services.*.devices[].source", Honored, ""},
	{"services.*.devices[].target", Honored, ""},
	{"services.*.dns", Honored, ""},
	{"services.*.dns_opt", Honored, ""},
	{"services.*.dns_search", Honored, ""},
	{"services.*.domainname", Warned, "not available for services"},
	{"services.*.entrypoint", Honored, ""},
	{"services.*.env_file", Honored, "a file given as a plain name is read as docker stack deploy reads it: " +
		"lines of KEY=VALUE, where quotes are part of the value"},
	{"services.*.env_file[].format", Honored, "raw; without this format, quotes and variables are interpreted as in Docker Compose"},
	{"services.*.env_file[].path", Honored, ""},
	{"services.*.env_file[].required", Honored, ""},
	{"services.*.environment", Honored, "a variable with an empty value takes its value from the environment of the shoal " +
		"command, as in docker stack deploy"},
	{"services.*.expose", Warned, "unnecessary: services on the same network reach each other on every port"},
	{"services.*.extends", Honored, ""},
	{"services.*.extends.file", Honored, ""},
	{"services.*.extends.service", Honored, ""},
	{"services.*.external_links", Warned, "attach both services to the same network instead"},
	{"services.*.extra_hosts", Honored, ""},
	{"services.*.gpus", Honored, "same as deploy.resources.reservations.devices"},
	{"services.*.gpus[].capabilities", Honored, "gpu, and NVIDIA driver capabilities such as compute, utility and video"},
	{"services.*.gpus[].count", Honored, "a number, or all (the default)"},
	{"services.*.gpus[].device_ids", Refused, "tasks can run on any node, and GPU IDs differ between nodes; use count"},
	{"services.*.gpus[].driver", Honored, "nvidia (the default)"},
	{"services.*.gpus[].options", Refused, "Docker Engine has no driver options for GPUs"},
	{"services.*.group_add", Honored, ""},
	{"services.*.healthcheck", Honored, ""},
	{"services.*.healthcheck.disable", Honored, ""},
	{"services.*.healthcheck.interval", Honored, ""},
	{"services.*.healthcheck.retries", Honored, ""},
	{"services.*.healthcheck.start_interval", Honored, ""},
	{"services.*.healthcheck.start_period", Honored, ""},
	{"services.*.healthcheck.test", Honored, ""},
	{"services.*.healthcheck.timeout", Honored, ""},
	{"services.*.hostname", Honored, ""},
	{"services.*.image", Honored, ""},
	{"services.*.init", Honored, ""},
	{"services.*.ipc", Warned, "only service:NAME is honored, which makes the service a sidecar"},
	{"services.*.isolation", Honored, "only default is accepted; the other values are for Windows"},
	{"services.*.label_file", Honored, ""},
	{"services.*.labels", Honored, "labels of the containers; set labels of the service in deploy.labels"},
	{"services.*.links", Warned, "services on the same network find each other by name, but the alias of a link does not resolve"},
	{"services.*.logging", Honored, ""},
	{"services.*.logging.driver", Honored, ""},
	{"services.*.logging.options", Honored, ""},
	{"services.*.mac_address", Warned, "MAC addresses are assigned by the cluster"},
	{"services.*.mem_limit", Honored, "same as deploy.resources.limits.memory"},
	{"services.*.mem_reservation", Honored, "same as deploy.resources.reservations.memory"},
	{"services.*.mem_swappiness", Refused, "not available for services"},
	{"services.*.memswap_limit", Refused, "not available for services"},
	{"services.*.models", Refused, "running AI models is not supported"},
	{"services.*.network_mode", Warned, "only none and service:NAME are honored; with host and bridge, the service is attached to its networks; " +
		"for host networking, use an external network with the name host"},
	{"services.*.networks", Honored, ""},
	{"services.*.networks.*.aliases", Honored, ""},
	{"services.*.networks.*.driver_opts", Honored, "passed on to Docker Engine"},
	{"services.*.networks.*.gw_priority", Warned, "not available for services"},
	{"services.*.networks.*.interface_name", Refused, "not available for services"},
	{"services.*.networks.*.ipv4_address", Warned, "a service has many containers, and the cluster assigns their IP addresses; " +
		"connect to the service by its name"},
	{"services.*.networks.*.ipv6_address", Warned, "a service has many containers, and the cluster assigns their IP addresses; " +
		"connect to the service by its name"},
	{"services.*.networks.*.link_local_ips", Refused, "IP addresses are assigned by the cluster"},
	{"services.*.networks.*.mac_address", Refused, "MAC addresses are assigned by the cluster"},
	{"services.*.networks.*.priority", Warned, "not available for services"},
	{"services.*.networks.*.use_service_name_alias", Honored, ""},
	{"services.*.oom_kill_disable", Refused, "not available for services"},
	{"services.*.oom_score_adj", Honored, ""},
	{"services.*.pid", Warned, "only service:NAME is honored, which makes the service a sidecar"},
	{"services.*.pids_limit", Honored, "same as deploy.resources.limits.pids"},
	{"services.*.platform", Warned, "tasks are scheduled on nodes that match the platforms of the image; " +
		"to choose a platform, use a constraint on node.platform.arch"},
	{"services.*.ports", Honored, ""},
	{"services.*.ports[].app_protocol", Warned, "the routing mesh ignores application protocols above TCP and UDP"},
	{"services.*.ports[].host_ip", Honored, "converted to the label shoal.host-ip; docker stack deploy ignores this field"},
	{"services.*.ports[].mode", Honored, "ingress, host"},
	{"services.*.ports[].name", Warned, "service ports cannot be named"},
	{"services.*.ports[].protocol", Honored, "tcp, udp, sctp"},
	{"services.*.ports[].published", Honored, ""},
	{"services.*.ports[].target", Honored, ""},
	{"services.*.post_start", Honored, "[runs in each task](sidecars.md#lifecycle-hooks) before it gets traffic"},
	{"services.*.post_start[].command", Honored, ""},
	{"services.*.post_start[].environment", Honored, ""},
	{"services.*.post_start[].privileged", Honored, ""},
	{"services.*.post_start[].user", Honored, ""},
	{"services.*.post_start[].working_dir", Honored, ""},
	{"services.*.pre_start", Honored, "[runs before each task](sidecars.md#lifecycle-hooks); fields other than the following are refused"},
	{"services.*.pre_start[].command", Honored, ""},
	{"services.*.pre_start[].entrypoint", Honored, ""},
	{"services.*.pre_start[].environment", Honored, ""},
	{"services.*.pre_start[].image", Honored, ""},
	{"services.*.pre_start[].per_replica", Honored, "the hook always runs for each task; " +
		"without true, several replicas cause a warning"},
	{"services.*.pre_start[].privileged", Honored, ""},
	{"services.*.pre_start[].user", Honored, ""},
	{"services.*.pre_start[].working_dir", Honored, ""},
	{"services.*.pre_stop", Honored, "[runs in each task](sidecars.md#lifecycle-hooks) before the stop signal"},
	{"services.*.pre_stop[].command", Honored, ""},
	{"services.*.pre_stop[].environment", Honored, ""},
	{"services.*.pre_stop[].privileged", Honored, ""},
	{"services.*.pre_stop[].user", Honored, ""},
	{"services.*.pre_stop[].working_dir", Honored, ""},
	{"services.*.privileged", Honored, "converted to the label shoal.privileged, if the swarm allows it; docker stack deploy ignores this field"},
	{"services.*.profiles", Honored, "chosen with --profile or COMPOSE_PROFILES"},
	{"services.*.provider", Refused, "not available for services"},
	{"services.*.pull_policy", Warned, "a node pulls an image if it does not have the image; " +
		"--resolve-image controls whether a tag is looked up in the registry, and --build whether the image is built"},
	{"services.*.pull_refresh_after", Warned, "a node pulls an image if it does not have the image"},
	{"services.*.read_only", Honored, ""},
	{"services.*.restart", Honored, "used if deploy.restart_policy is not set; \"no\" causes a warning because docker stack deploy " +
		"does not honor it: use deploy.restart_policy"},
	{"services.*.runtime", Honored, "converted to the label shoal.runtime; docker stack deploy ignores this field"},
	{"services.*.scale", Honored, "same as deploy.replicas"},
	{"services.*.secrets", Honored, ""},
	{"services.*.secrets[].source", Honored, ""},
	{"services.*.secrets[].target", Honored, ""},
	{"services.*.secrets[].uid", Honored, ""},
	{"services.*.secrets[].gid", Honored, ""},
	{"services.*.secrets[].mode", Honored, ""},
	{"services.*.security_opt", Warned, "only no-new-privileges is honored; the engine's default profiles and labels apply"},
	{"services.*.shm_size", Warned, "mount a tmpfs at /dev/shm"},
	{"services.*.stdin_open", Honored, ""},
	{"services.*.stop_grace_period", Honored, ""},
	{"services.*.stop_signal", Honored, ""},
	{"services.*.storage_opt", Refused, "not available for services"},
	{"services.*.sysctls", Honored, ""},
	{"services.*.tmpfs", Honored, "converted to volumes of type tmpfs; docker stack deploy ignores this field"},
	{"services.*.tty", Honored, ""},
	{"services.*.ulimits", Honored, ""},
	{"services.*.ulimits.*.hard", Honored, ""},
	{"services.*.ulimits.*.soft", Honored, ""},
	{"services.*.umask", Refused, "not available for services"},
	{"services.*.use_api_socket", Refused, "mount the Docker socket as a volume of type bind"},
	{"services.*.user", Honored, ""},
	{"services.*.userns_mode", Warned, "not available for services"},
	{"services.*.uts", Refused, "not available for services"},
	{"services.*.volumes", Honored, ""},
	{"services.*.volumes[].bind", Honored, ""},
	{"services.*.volumes[].bind.create_host_path", Warned, "the source path of a bind mount must already exist on the node"},
	{"services.*.volumes[].bind.propagation", Honored, ""},
	{"services.*.volumes[].bind.recursive", Honored, ""},
	{"services.*.volumes[].bind.selinux", Warned, "set the SELinux label of the directory on the nodes yourself"},
	{"services.*.volumes[].consistency", Honored, ""},
	{"services.*.volumes[].image", Refused, "not available for services"},
	{"services.*.volumes[].read_only", Honored, ""},
	{"services.*.volumes[].source", Honored, ""},
	{"services.*.volumes[].target", Honored, ""},
	{"services.*.volumes[].tmpfs", Honored, ""},
	{"services.*.volumes[].tmpfs.mode", Honored, ""},
	{"services.*.volumes[].tmpfs.size", Honored, ""},
	{"services.*.volumes[].type", Honored, "volume, bind, tmpfs; cluster, npipe and image are refused"},
	{"services.*.volumes[].volume", Honored, ""},
	{"services.*.volumes[].volume.labels", Honored, ""},
	{"services.*.volumes[].volume.nocopy", Honored, ""},
	{"services.*.volumes[].volume.subpath", Honored, ""},
	{"services.*.volumes_from", Honored, "makes the service a sidecar that mounts the volumes of the other service; " +
		"jobs and container: are refused"},
	{"services.*.working_dir", Honored, ""},

	{"networks", Honored, ""},
	{"networks.*.attachable", Honored, ""},
	{"networks.*.driver", Honored, "overlay (the default)"},
	{"networks.*.driver_opts", Honored, "encrypted, com.docker.network.driver.mtu and com.docker.network.bridge.host_binding_ipv4; " +
		"other options are ignored with a warning"},
	{"networks.*.enable_ipv4", Refused, "swarm networks always have IPv4 enabled"},
	{"networks.*.enable_ipv6", Honored, "if omitted, the cluster's default applies, which is no IPv6 in new clusters; " +
		"`true` also enables IPv6 on an existing network"},
	{"networks.*.external", Honored, ""},
	{"networks.*.external.name", Honored, ""},
	{"networks.*.internal", Honored, ""},
	{"networks.*.ipam", Honored, ""},
	{"networks.*.ipam.config", Honored, ""},
	{"networks.*.ipam.config[].aux_addresses", Honored, ""},
	{"networks.*.ipam.config[].gateway", Honored, ""},
	{"networks.*.ipam.config[].ip_range", Honored, ""},
	{"networks.*.ipam.config[].subnet", Honored, ""},
	{"networks.*.ipam.driver", Honored, ""},
	{"networks.*.ipam.options", Honored, ""},
	{"networks.*.labels", Honored, ""},
	{"networks.*.name", Honored, ""},

	{"volumes", Honored, "a volume is created on a node when a task needs it there; " +
		"if the volume has a home node, its tasks stay on the node that has the data"},
	{"volumes.*.driver", Honored, ""},
	{"volumes.*.driver_opts", Honored, "new options of a share or a tmpfs apply to new tasks; " +
		"other changes to an existing volume are refused"},
	{"volumes.*.external", Honored, ""},
	{"volumes.*.external.name", Honored, ""},
	{"volumes.*.labels", Honored, ""},
	{"volumes.*.name", Honored, ""},

	{"secrets", Honored, ""},
	{"secrets.*.driver", Honored, "`exec` [reads the secret from a command](variables.md#from-a-vault); " +
		"the cluster rejects other drivers"},
	{"secrets.*.driver_opts", Honored, ""},
	{"secrets.*.environment", Honored, ""},
	{"secrets.*.external", Honored, ""},
	{"secrets.*.external.name", Honored, ""},
	{"secrets.*.file", Honored, ""},
	{"secrets.*.labels", Honored, ""},
	{"secrets.*.name", Honored, ""},
	{"secrets.*.template_driver", Honored, ""},

	{"configs", Honored, ""},
	{"configs.*.content", Honored, ""},
	{"configs.*.environment", Honored, ""},
	{"configs.*.external", Honored, ""},
	{"configs.*.external.name", Honored, ""},
	{"configs.*.file", Honored, ""},
	{"configs.*.labels", Honored, ""},
	{"configs.*.name", Honored, ""},
	{"configs.*.template_driver", Honored, ""},
}

// table indexes Fields by path.
type table struct {
	field map[string]Field
	// parent is the set of field paths that have nested fields. named is the set of field paths whose nested
	// keys are names chosen by the user.
	parent, named map[string]bool
}

func newTable(fields []Field) table {
	t := table{map[string]Field{}, map[string]bool{"": true}, map[string]bool{}}
	for _, f := range fields {
		t.field[f.Path] = f
		for path := f.Path; path != ""; {
			var key string
			path, key = cutLast(path)
			t.parent[path] = true
			if key == "*" {
				t.named[path] = true
			}
		}
	}
	t.parent[jobsField], t.named[jobsField] = true, true
	t.refuseOtherHookFields()
	return t
}

// step returns the field path of a key that is nested in the field with the path pattern.
func (t table) step(pattern, key string) string {
	if pattern == jobsField {
		return "services.*" // A job has the fields of a service.
	}
	if t.named[pattern] {
		key = "*"
	}
	return join(pattern, key)
}

// cutLast splits a field path before its last element.
func cutLast(path string) (before, last string) {
	if strings.HasSuffix(path, "[]") {
		return strings.TrimSuffix(path, "[]"), "[]"
	}
	i := strings.LastIndexByte(path, '.')
	if i < 0 {
		return "", path
	}
	return path[:i], path[i+1:]
}

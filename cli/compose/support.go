package compose

import "strings"

// Support is how shoal treats a field of a Compose file.
type Support int

const (
	// Honored fields do what the Compose specification says.
	Honored Support = iota
	// Warned fields are ignored with a warning that has file and line. docker stack deploy ignores them, too, or the
	// services run well without them.
	Warned
	// Refused fields are errors: without them, the services would not be what their author intended.
	Refused
)

func (s Support) String() string {
	return [...]string{"honored", "warning", "refused"}[s]
}

// Field is one row of the table of supported fields. In the path, "*" is any key and "[]" any list entry. If a field is
// not honored, neither are the fields below it.
type Field struct {
	Path    string
	Support Support
	Note    string
}

// Fields defines the support of every field in the Compose specification. The checks use it, docs/compose.md shows it,
// and a test compares it with the specification's schema.
var Fields = []Field{
	{"version", Honored, "any; it is not needed"},
	{"name", Honored, "a warning if it is not the stack's name, which comes from the command line"},
	{"include", Honored, ""},
	{"include[].path", Honored, ""},
	{"include[].env_file", Honored, ""},
	{"include[].project_directory", Honored, ""},
	{"services", Honored, ""},
	{"jobs", Refused, "use a service with deploy.mode replicated-job or global-job"},
	{"models", Refused, "there is no runner for models"},

	{"services.*.annotations", Refused, "services of a swarm have no annotations; use labels"},
	{"services.*.attach", Warned, "the output of a service is shown by \"shoal service logs\""},
	{"services.*.blkio_config", Refused, "not available for services"},
	{"services.*.build", Honored, "on a node; beside an image only with --build. What is refused below is an error only if the service is built"},
	{"services.*.build.additional_contexts", Refused, "a build has one context: move the files into it, or use COPY --from=IMAGE"},
	{"services.*.build.args", Honored, "one without a value is taken from the environment of the command"},
	{"services.*.build.cache_from", Refused, "the node that built last builds again, with its own cache"},
	{"services.*.build.cache_to", Refused, "the node that built last builds again, with its own cache"},
	{"services.*.build.context", Honored, "a directory; a URL is refused"},
	{"services.*.build.dockerfile", Honored, ""},
	{"services.*.build.dockerfile_inline", Honored, ""},
	{"services.*.build.entitlements", Refused, "builds get no privileges on nodes"},
	{"services.*.build.extra_hosts", Honored, ""},
	{"services.*.build.isolation", Refused, "only Windows has it"},
	{"services.*.build.labels", Honored, ""},
	{"services.*.build.network", Honored, "default or none; others are refused"},
	{"services.*.build.no_cache", Honored, ""},
	{"services.*.build.no_cache_filter", Refused, "use no_cache"},
	{"services.*.build.platforms", Honored, "each on a node of that platform; without it, those of the nodes that may run the service"},
	{"services.*.build.privileged", Refused, "builds get no privileges on nodes"},
	{"services.*.build.provenance", Refused, "attestations need a registry, and these images are in none"},
	{"services.*.build.pull", Honored, ""},
	{"services.*.build.sbom", Refused, "attestations need a registry, and these images are in none"},
	{"services.*.build.secrets", Honored, "those with file or environment"},
	{"services.*.build.secrets[].source", Honored, ""},
	{"services.*.build.secrets[].target", Honored, "its id in the Dockerfile"},
	{"services.*.build.secrets[].uid", Refused, "set it in the Dockerfile, with RUN --mount=type=secret"},
	{"services.*.build.secrets[].gid", Refused, "set it in the Dockerfile, with RUN --mount=type=secret"},
	{"services.*.build.secrets[].mode", Refused, "set it in the Dockerfile, with RUN --mount=type=secret"},
	{"services.*.build.shm_size", Honored, "by engines from version 23 on"},
	{"services.*.build.ssh", Refused, "no agent is forwarded to nodes: pass a key with secrets"},
	{"services.*.build.tags", Refused, "the cluster names the image"},
	{"services.*.build.target", Honored, ""},
	{"services.*.build.ulimits", Refused, "builds have the limits of their engine"},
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
	{"services.*.cpus", Honored, "as deploy.resources.limits.cpus"},
	{"services.*.cpuset", Refused, "not available for services"},
	{"services.*.credential_spec", Honored, "sent to the cluster, which refuses it for Linux nodes"},
	{"services.*.credential_spec.config", Honored, ""},
	{"services.*.credential_spec.file", Honored, ""},
	{"services.*.credential_spec.registry", Honored, ""},
	{"services.*.depends_on", Honored, "on deploy: a service is created or updated when what it depends on is as far as the condition says; a warning for services of other files"},
	{"services.*.depends_on.*.condition", Honored, "service_started, service_healthy, service_completed_successfully"},
	{"services.*.depends_on.*.required", Honored, ""},
	{"services.*.depends_on.*.restart", Warned, "an update of one service restarts no other"},
	{"services.*.deploy", Honored, ""},
	{"services.*.deploy.endpoint_mode", Honored, "vip, dnsrr"},
	{"services.*.deploy.labels", Honored, "labels of the service, among them shoal's settings"},
	{"services.*.deploy.mode", Honored, "replicated, global, replicated-job, global-job"},
	{"services.*.deploy.placement", Honored, ""},
	{"services.*.deploy.placement.constraints", Honored, ""},
	{"services.*.deploy.placement.max_replicas_per_node", Honored, ""},
	{"services.*.deploy.placement.preferences", Honored, ""},
	{"services.*.deploy.placement.preferences[].spread", Honored, ""},
	{"services.*.deploy.replicas", Honored, "without it, the number that there is stays; 1 for a new service. With the label shoal.autoscale, only the first number"},
	{"services.*.deploy.resources", Honored, ""},
	{"services.*.deploy.resources.limits", Honored, ""},
	{"services.*.deploy.resources.limits.cpus", Honored, ""},
	{"services.*.deploy.resources.limits.memory", Honored, ""},
	{"services.*.deploy.resources.limits.pids", Honored, ""},
	{"services.*.deploy.resources.reservations", Honored, ""},
	{"services.*.deploy.resources.reservations.cpus", Honored, ""},
	{"services.*.deploy.resources.reservations.devices", Honored, "GPUs, as the label shoal.gpus, if the swarm allows it; the numbers of several entries are added"},
	{"services.*.deploy.resources.reservations.devices[].capabilities", Honored, "gpu, and parts of NVIDIA's driver such as compute, utility and video"},
	{"services.*.deploy.resources.reservations.devices[].count", Honored, "a number, or all, which it is if not given"},
	{"services.*.deploy.resources.reservations.devices[].device_ids", Refused, "tasks may run on any node, where the GPUs have other names; use count"},
	{"services.*.deploy.resources.reservations.devices[].driver", Honored, "nvidia, which it is if not given"},
	{"services.*.deploy.resources.reservations.devices[].options", Refused, "engines have none for GPUs"},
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
	{"services.*.devices", Honored, "as the label shoal.devices, if the swarm allows it; docker stack deploy leaves it out"},
	{"services.*.devices[].permissions", Honored, ""},
	{"services.*.devices[].source", Honored, ""},
	{"services.*.devices[].target", Honored, ""},
	{"services.*.dns", Honored, ""},
	{"services.*.dns_opt", Honored, ""},
	{"services.*.dns_search", Honored, ""},
	{"services.*.domainname", Warned, "not available for services"},
	{"services.*.entrypoint", Honored, ""},
	{"services.*.env_file", Honored, "a plain name is read as docker stack deploy reads it: lines of KEY=VALUE, quotes are part of the value"},
	{"services.*.env_file[].format", Honored, "raw; without it quotes and variables are interpreted, as Compose does"},
	{"services.*.env_file[].path", Honored, ""},
	{"services.*.env_file[].required", Honored, ""},
	{"services.*.environment", Honored, "an empty value is taken from the environment of the command, as by docker stack deploy"},
	{"services.*.expose", Warned, "unnecessary: services on the same network reach each other on every port"},
	{"services.*.extends", Honored, ""},
	{"services.*.extends.file", Honored, ""},
	{"services.*.extends.service", Honored, ""},
	{"services.*.external_links", Warned, "use a network that both services are on"},
	{"services.*.extra_hosts", Honored, ""},
	{"services.*.gpus", Honored, "as deploy.resources.reservations.devices"},
	{"services.*.gpus[].capabilities", Honored, "gpu, and parts of NVIDIA's driver such as compute, utility and video"},
	{"services.*.gpus[].count", Honored, "a number, or all, which it is if not given"},
	{"services.*.gpus[].device_ids", Refused, "tasks may run on any node, where the GPUs have other names; use count"},
	{"services.*.gpus[].driver", Honored, "nvidia, which it is if not given"},
	{"services.*.gpus[].options", Refused, "engines have none for GPUs"},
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
	{"services.*.ipc", Warned, "not available for services"},
	{"services.*.isolation", Honored, ""},
	{"services.*.label_file", Honored, ""},
	{"services.*.labels", Honored, "labels of the containers; those of the service are in deploy.labels"},
	{"services.*.links", Warned, "unnecessary: services on the same network find each other by name"},
	{"services.*.logging", Honored, ""},
	{"services.*.logging.driver", Honored, ""},
	{"services.*.logging.options", Honored, ""},
	{"services.*.mac_address", Warned, "addresses are given by the cluster"},
	{"services.*.mem_limit", Honored, "as deploy.resources.limits.memory"},
	{"services.*.mem_reservation", Honored, "as deploy.resources.reservations.memory"},
	{"services.*.mem_swappiness", Refused, "not available for services"},
	{"services.*.memswap_limit", Refused, "not available for services"},
	{"services.*.models", Refused, "there is no runner for models"},
	{"services.*.network_mode", Warned, "use networks; the host's network is one that is external and has the name host"},
	{"services.*.networks", Honored, ""},
	{"services.*.networks.*.aliases", Honored, ""},
	{"services.*.networks.*.driver_opts", Honored, "passed on to the engine"},
	{"services.*.networks.*.gw_priority", Warned, "not available for services"},
	{"services.*.networks.*.interface_name", Refused, "not available for services"},
	{"services.*.networks.*.ipv4_address", Warned, "a service has many containers, whose addresses are given by the cluster; reach it by its name"},
	{"services.*.networks.*.ipv6_address", Warned, "a service has many containers, whose addresses are given by the cluster; reach it by its name"},
	{"services.*.networks.*.link_local_ips", Refused, "addresses are given by the cluster"},
	{"services.*.networks.*.mac_address", Refused, "addresses are given by the cluster"},
	{"services.*.networks.*.priority", Warned, "not available for services"},
	{"services.*.networks.*.use_service_name_alias", Honored, ""},
	{"services.*.oom_kill_disable", Refused, "not available for services"},
	{"services.*.oom_score_adj", Honored, ""},
	{"services.*.pid", Warned, "not available for services"},
	{"services.*.pids_limit", Honored, "as deploy.resources.limits.pids"},
	{"services.*.platform", Warned, "tasks are placed by the platforms of the image; or use a constraint on node.platform.arch"},
	{"services.*.ports", Honored, ""},
	{"services.*.ports[].app_protocol", Warned, "the mesh looks at no protocol above TCP and UDP"},
	{"services.*.ports[].host_ip", Honored, "as the label shoal.host-ip; docker stack deploy leaves it out"},
	{"services.*.ports[].mode", Honored, "ingress, host"},
	{"services.*.ports[].name", Warned, "ports of services have no names"},
	{"services.*.ports[].protocol", Honored, "tcp, udp, sctp"},
	{"services.*.ports[].published", Honored, ""},
	{"services.*.ports[].target", Honored, ""},
	{"services.*.post_start", Refused, "not available for services"},
	{"services.*.pre_start", Refused, "use a service with deploy.mode replicated-job, and depends_on"},
	{"services.*.pre_stop", Refused, "not available for services"},
	{"services.*.privileged", Honored, "as the label shoal.privileged, if the swarm allows it; docker stack deploy leaves it out"},
	{"services.*.profiles", Honored, "chosen with --profile or COMPOSE_PROFILES"},
	{"services.*.provider", Refused, "not available for services"},
	{"services.*.pull_policy", Warned, "an image is pulled where it is missing; --resolve-image decides whether a tag is looked up, and --build whether it is built"},
	{"services.*.pull_refresh_after", Warned, "an image is pulled where it is missing"},
	{"services.*.read_only", Honored, ""},
	{"services.*.restart", Honored, "without deploy.restart_policy; a warning for \"no\", which docker stack deploy does not honor: use deploy.restart_policy"},
	{"services.*.runtime", Honored, "as the label shoal.runtime; docker stack deploy leaves it out"},
	{"services.*.scale", Honored, "as deploy.replicas"},
	{"services.*.secrets", Honored, ""},
	{"services.*.secrets[].source", Honored, ""},
	{"services.*.secrets[].target", Honored, ""},
	{"services.*.secrets[].uid", Honored, ""},
	{"services.*.secrets[].gid", Honored, ""},
	{"services.*.secrets[].mode", Honored, ""},
	{"services.*.security_opt", Warned, "as by docker stack deploy"},
	{"services.*.shm_size", Warned, "mount a tmpfs at /dev/shm"},
	{"services.*.stdin_open", Honored, ""},
	{"services.*.stop_grace_period", Honored, ""},
	{"services.*.stop_signal", Honored, ""},
	{"services.*.storage_opt", Refused, "not available for services"},
	{"services.*.sysctls", Honored, ""},
	{"services.*.tmpfs", Honored, "as volumes of type tmpfs; docker stack deploy leaves them out"},
	{"services.*.tty", Honored, ""},
	{"services.*.ulimits", Honored, ""},
	{"services.*.ulimits.*.hard", Honored, ""},
	{"services.*.ulimits.*.soft", Honored, ""},
	{"services.*.umask", Refused, "not available for services"},
	{"services.*.use_api_socket", Refused, "mount the socket as a volume of type bind"},
	{"services.*.user", Honored, ""},
	{"services.*.userns_mode", Warned, "not available for services"},
	{"services.*.uts", Refused, "not available for services"},
	{"services.*.volumes", Honored, ""},
	{"services.*.volumes[].bind", Honored, ""},
	{"services.*.volumes[].bind.create_host_path", Warned, "what is bound must exist on the node"},
	{"services.*.volumes[].bind.propagation", Honored, ""},
	{"services.*.volumes[].bind.recursive", Honored, ""},
	{"services.*.volumes[].bind.selinux", Warned, "label the directory on the nodes"},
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
	{"services.*.volumes_from", Refused, "name the volume, and mount it in both services"},
	{"services.*.working_dir", Honored, ""},

	{"networks", Honored, ""},
	{"networks.*.attachable", Honored, ""},
	{"networks.*.driver", Honored, "overlay, which it is if not given"},
	{"networks.*.driver_opts", Honored, "encrypted and com.docker.network.driver.mtu; others are left out with a warning"},
	{"networks.*.enable_ipv4", Refused, "networks of a swarm have IPv4"},
	{"networks.*.enable_ipv6", Honored, "the default in new clusters; `true` also gives it to a network that exists"},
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

	{"volumes", Honored, "made on a node when a task needs them there; with a home, tasks stay with their data"},
	{"volumes.*.driver", Honored, ""},
	{"volumes.*.driver_opts", Honored, "a node that has the volume keeps it as it is; `shoal explain` names the nodes where it differs"},
	{"volumes.*.external", Honored, ""},
	{"volumes.*.external.name", Honored, ""},
	{"volumes.*.labels", Honored, ""},
	{"volumes.*.name", Honored, ""},

	{"secrets", Honored, ""},
	{"secrets.*.driver", Honored, "sent to the cluster, which refuses drivers that it does not have"},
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
	// parent has the paths with fields below them, and named those with names of the user's choice below them.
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
	return t
}

// step returns the path of a key below another path.
func (t table) step(pattern, key string) string {
	if t.named[pattern] {
		key = "*"
	}
	return join(pattern, key)
}

// cutLast splits off the last step of a path.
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

package api

import "github.com/shoal-cluster/shoal/cluster/lib/parse"

// Labels of settings that other packages refer to.
const (
	PrivilegedLabel = SettingPrefix + "privileged"
	DevicesLabel    = SettingPrefix + "devices"
	GPUsLabel       = SettingPrefix + "gpus"
	RuntimeLabel    = SettingPrefix + "runtime"
	ReadyLabel      = SettingPrefix + "ready"
	ScheduleLabel   = SettingPrefix + "schedule"
	StoppedLabel    = SettingPrefix + "stopped"
	// ProxyProtocolLabel is the service label that enables the PROXY protocol. A service with this label must
	// publish a TCP port through the routing mesh.
	ProxyProtocolLabel = SettingPrefix + "proxy-protocol"
)

// Setting describes a service label that shoal interprets, in the same way that ServiceFields describes
// Docker's service fields.
type Setting struct {
	Label   string
	Value   string // Value describes the accepted values to users.
	Meaning string
	// read parses the label's value. If it is nil, package service/rules/autoscale validates the value.
	read func(value string, into *Settings) error

	Tasks Effect // Tasks is the effect that changing the label has on running tasks.
	// Part decides whether rollbacks to a revision and promotions copy the label. A label that replaces tasks always
	// belongs to PartTasks. Read it with PartOf.
	Part Part
	Log  Log // Log selects what the audit log records when the label changes.
	// Needs returns the privilege that the setting requires. It is nil if no privilege is required.
	Needs func(*Settings) (p Privilege, needed bool)
	// Guarded is true if the setting also requires "swarm update --allow-privileged".
	Guarded bool
}

// KnownSettings lists all service settings except the settings of the built-in reverse proxy, which package
// lb/route reads. To add a setting, add an entry here and a field to Settings.
var KnownSettings = []Setting{
	{
		Label: StoppedLabel, Value: "true or false",
		Meaning: "stops all tasks of the service; the rest of the spec is kept until the service is started again",
		read:    func(v string, s *Settings) (err error) { s.Stopped, err = parse.Bool(v); return err },
	},
	{
		Label: "shoal.start-timeout", Value: "a duration, such as 5m",
		Meaning: "a task that is not running within this time after it was told to start is replaced, and counts as failed in an update",
		read:    func(v string, s *Settings) (err error) { s.StartTimeout, err = settingDuration(v); return err },
	},
	{
		Label: "shoal.revision", Value: "a name, such as v1.4",
		Meaning: "the name of the revision in service history and service rollback --to",
		read:    func(v string, s *Settings) (err error) { s.RevisionName, err = settingName(v); return err },
		Part:    PartTasks,
	},
	{
		Label: BeforeLabel, Value: "one command of up to 4 kB, such as ./manage.py migrate, or sh -c 'a && b' for several",
		Meaning: "a command that runs once with the new spec before an update begins; if the command fails, the service keeps its previous spec",
		read:    readWords,
		Part:    PartTasks,
	},
	{
		Label: BeforeEntrypointLabel, Value: "one command, such as /usr/bin/env",
		Meaning: "the entrypoint for the shoal.before command, instead of the entrypoint of the service or its image",
		read:    readWords,
		Part:    PartTasks,
	},
	{
		Label: BeforeTimeoutLabel, Value: "a duration of up to 24h, such as 10m",
		Meaning: "the time after which the shoal.before command is stopped and counts as failed; 1h by default",
		read:    readBeforeTimeout,
		Part:    PartTasks,
	},
	{
		Label: PreStartLabel, Value: "one command, or a list of lifecycle hooks in JSON",
		Meaning: "runs in its own container before each task starts; if it fails, the task fails",
		read:    func(v string, s *Settings) (err error) { s.PreStart, err = PreStart.Parse(v); return err },
		Tasks:   Replaced, Guarded: true,
		Needs: func(s *Settings) (Privilege, bool) { return hookPrivilege(s.PreStart) },
	},
	{
		Label: PostStartLabel, Value: "one command, or a list of lifecycle hooks in JSON",
		Meaning: "runs in each task's container before the task gets traffic; if it fails, the task fails",
		read:    func(v string, s *Settings) (err error) { s.PostStart, err = PostStart.Parse(v); return err },
		Tasks:   Replaced, Guarded: true,
		Needs: func(s *Settings) (Privilege, bool) { return hookPrivilege(s.PostStart) },
	},
	{
		Label: PreStopLabel, Value: "one command, or a list of lifecycle hooks in JSON",
		Meaning: "runs in each task's container before the stop signal",
		read:    func(v string, s *Settings) (err error) { s.PreStop, err = PreStop.Parse(v); return err },
		Tasks:   Replaced, Guarded: true,
		Needs: func(s *Settings) (Privilege, bool) { return hookPrivilege(s.PreStop) },
	},
	{
		Label: FollowLabel, Value: "digest, or a range of versions such as v1.* or ^1.4",
		Meaning: "updates the service automatically when its image tag is rebuilt, or when the registry has a later version in this range",
		read:    readFollow,
		Log:     LogValue,
	},
	{
		Label: FollowEveryLabel, Value: "a duration of 10s or more, such as 1h",
		Meaning: "how often the registry is checked for a new image; 5m by default",
		read:    readFollowEvery,
	},
	{
		Label: AutoscaleLabel, Value: "a range of replicas, such as 2-10",
		Meaning: "scales the number of replicas with the load, within this range; " +
			"if the range starts at 0, the service scales to zero while it is unused",
		Log: LogValue,
	},
	{
		Label: AutoscaleCPULabel, Value: "a percentage, such as 60%",
		Meaning: "the autoscaler's target CPU usage for each task; 70% if no other label sets a target metric",
	},
	{
		Label: AutoscaleMemoryLabel, Value: "a percentage, such as 80%",
		Meaning: "the autoscaler's target memory usage for each task",
	},
	{
		Label: AutoscaleConnectionsLabel, Value: "a number, such as 100",
		Meaning: "the autoscaler's target number of open connections for each task",
	},
	{
		Label: AutoscaleScheduleLabel, Value: "times and ranges, such as Europe/Berlin Mon-Fri 08:00-19:00 5-10; 2-4",
		Meaning: "different replica ranges for certain times; the first matching entry is used",
	},
	{
		Label: AutoscaleCooldownLabel, Value: "a duration, such as 10m",
		Meaning: "how long the load must stay low before the autoscaler removes replicas; 5m by default",
	},
	{
		Label: IdleLabel, Value: "a duration, such as 15m",
		Meaning: "how long the service must have no connected clients before it scales to zero, if its replica range starts at 0; 15m by default",
	},
	{
		Label: WakeExceptLabel, Value: "IP addresses or subnets, such as 192.0.2.7,10.1.0.0/16",
		Meaning: "clients, such as health checkers, that do not wake a service that is scaled to zero and do not count as activity",
		read:    func(v string, s *Settings) (err error) { s.WakeExcept, err = readPrefixes(v); return err },
	},
	{
		Label: CanaryOfLabel, Value: "the name of a service",
		Meaning: "makes this service a canary of the named service, so that it receives some of that service's clients",
		read:    readCanaryOf,
		Tasks:   Published, Log: LogValue,
	},
	{
		Label: CanaryLabel, Value: "a percentage such as 10%, header:NAME=VALUE or cookie:NAME",
		Meaning: "which clients are routed to the canary; a header or cookie selects HTTP requests",
		read:    readCanary,
	},
	{
		Label: CanaryErrorsLabel, Value: "a percentage, such as 1%",
		Meaning: "aborts the canary automatically if more than this percentage of its HTTP requests fail",
		read:    func(v string, _ *Settings) error { _, err := readPercent(v); return err },
	},
	{
		Label: CanaryLatencyLabel, Value: "a duration, such as 500ms",
		Meaning: "aborts the canary automatically if more than 5 % of its HTTP requests take longer than this",
		read:    func(v string, _ *Settings) error { _, err := settingDuration(v); return err },
	},
	{
		Label: CanaryForLabel, Value: "a duration, such as 30m",
		Meaning: "promotes the canary automatically after this time",
		read:    func(v string, _ *Settings) error { _, err := settingDuration(v); return err },
	},
	{
		Label: AllowFromLabel, Value: "services and stacks, such as web,stack:monitoring, or none or any",
		Meaning: "only tasks of the listed services and stacks may connect to the tasks of this service",
		read:    readAllowFrom,
	},
	{
		Label: PreferLabel, Value: "a node label, such as node.labels.zone",
		Meaning: "new connections prefer tasks on nodes that have the same value for this label as the node that the client " +
			"connected to, if there are such tasks",
		read: readPrefer,
	},
	{
		Label: ApartLabel, Value: "a name of letters, digits, - and _, such as db",
		Meaning: "anti-affinity: the replicas of a stack's services with the same value run on different nodes, " +
			"and updates, drains and reboots stop one of them at a time",
		read: readPlacementName,
		Log:  LogValue,
	},
	{
		Label: NearLabel, Value: "the name of a service in the same stack",
		Meaning: "affinity: new tasks prefer the nodes on which the named service runs",
		read:    readPlacementName,
		Log:     LogValue,
	},
	{
		Label: PrivilegedLabel, Value: "true or false",
		Meaning: "runs containers in privileged mode, with root access to their node, if the swarm allows privileged services",
		read:    func(v string, s *Settings) (err error) { s.Privileged, err = parse.Bool(v); return err },
		Tasks:   Replaced, Log: LogValue, Guarded: true,
		Needs: func(s *Settings) (Privilege, bool) { return Privilege{Name: PrivilegeAll}, s.Privileged },
	},
	{
		Label: DevicesLabel, Value: "devices in the syntax of docker run --device, such as /dev/fuse,/dev/sda:/dev/disk:r",
		Meaning: "containers may use these devices of their node, if the swarm allows privileged services",
		read:    func(v string, s *Settings) (err error) { s.Devices, err = readDevices(v); return err },
		Tasks:   Replaced, Log: LogValue, Guarded: true,
		Needs: func(s *Settings) (Privilege, bool) { return Privilege{Name: PrivilegeDevice}, len(s.Devices) > 0 },
	},
	{
		Label: GPUsLabel, Value: "all or a number",
		Meaning: "containers may use this many of the node's GPUs, if the swarm allows privileged services",
		read:    func(v string, s *Settings) (err error) { s.GPUs, err = readGPUs(v); return err },
		Tasks:   Replaced, Log: LogValue, Guarded: true,
		Needs: func(s *Settings) (Privilege, bool) { return Privilege{Name: PrivilegeDevice}, s.GPUs != 0 },
	},
	{
		Label: HostNamespacesLabel, Value: "a list of cgroup, ipc, pid, user and uts, such as pid,ipc",
		Meaning: "containers share these namespaces with their node, as with docker run --pid host, if the swarm allows privileged services",
		read:    readHostNamespaces,
		Tasks:   Replaced, Log: LogValue, Guarded: true,
		Needs: func(s *Settings) (Privilege, bool) { return Privilege{Name: PrivilegeAll}, len(s.HostNamespaces) > 0 },
	},
	{
		Label: SidecarOfLabel, Value: "the name of a service in the same stack",
		Meaning: "makes this service a sidecar: one of its tasks runs beside each task of the named service, its owner",
		read:    readSidecarOf,
		Tasks:   Replaced, Log: LogValue,
	},
	{
		Label: SidecarSharesLabel, Value: "a list of network, pid and ipc, such as network,pid",
		Meaning: "the containers of a sidecar join these namespaces of their owner's containers",
		read:    readShares,
		Tasks:   Replaced, Log: LogValue,
	},
	{
		Label: SidecarAfterLabel, Value: "a list of services, such as vpn:healthy,proxy",
		Meaning: "the tasks of a sidecar start after these members of its group run or are healthy, and stop before them",
		read:    readStartAfter,
		Log:     LogValue,
		Part:    PartTasks,
	},
	{
		Label: SidecarsLabel, Value: "a list of services, such as proxy,logs",
		Meaning: "a new service waits up to 10s for these sidecars to be created, so that its first nodes suit the whole group",
		read:    readSidecars,
		Log:     LogValue,
	},
	{
		Label: IPCLabel, Value: "shareable",
		Meaning: "sidecars may join the IPC namespace of the service's containers",
		read:    readIPC,
		Tasks:   Replaced, Log: LogValue,
	},
	{
		Label: NetworkModeLabel, Value: "none",
		Meaning: "containers have no network except their loopback interface; the service cannot have networks, published ports or routes",
		read:    readNetworkMode,
		Tasks:   Replaced, Log: LogValue,
	},
	{
		Label: OutboundLabel, Value: "true or false",
		Meaning: "with false, tasks can open connections only to the tasks on their own networks",
		read:    readOutbound,
		Tasks:   Replaced, Log: LogValue,
	},
	{
		Label: RestorePointsLabel, Value: "auto, always or never",
		Meaning: "whether deployments of the service's stack save its data before a migration or a new image; " +
			"auto by default for Compose projects, and never for other stacks",
		read: func(v string, _ *Settings) error { _, err := ParsePointPolicy(v); return err },
		Log:  LogValue,
	},
	{
		Label: ProjectFilesLabel, Value: "a list of mounts in JSON, which shoal up writes",
		Meaning: "mounts files and directories of a Compose project, which the managers store; do not edit this label",
		read:    readProjectFiles,
		Tasks:   Replaced,
	},
	{
		Label: NoHomeLabel, Value: "paths in the container, such as /cache,/media",
		Meaning: "the mounts at these paths are disposable or shared by all nodes, so they do not keep the service on a node",
		read:    func(v string, _ *Settings) (err error) { _, err = parseNoHome(v); return err },
		Log:     LogValue,
		Part:    PartTasks,
	},
	{
		Label: DroppedMountsLabel, Value: "former mounts as SOURCE:TARGET, such as data:/var/lib/db,./cache:/cache",
		Meaning: "the service may start without the data of these mounts; the data is kept",
		read:    readDroppedMounts,
		Log:     LogValue,
	},
	{
		Label: RuntimeLabel, Value: "a container runtime of the Docker engine, such as runsc",
		Meaning: "containers use this container runtime, and run only on nodes whose Docker engine has it",
		read:    func(v string, s *Settings) (err error) { s.Runtime, err = readRuntime(v); return err },
		Tasks:   Replaced, Log: LogValue,
		Needs: func(s *Settings) (Privilege, bool) {
			return Privilege{Name: PrivilegeRuntime, Value: s.Runtime}, !CommonRuntime(s.Runtime)
		},
	},
	{
		Label: SwapLabel, Value: "an amount, such as 512M, or unlimited",
		Meaning: "how much swap each container may use in addition to its memory limit; by default, the same amount as the memory limit",
		read:    func(v string, s *Settings) (err error) { s.Swap, err = readSwap(v); return err },
		Tasks:   Replaced,
	},
	{
		Label: SwappinessLabel, Value: "a number from 0 to 100",
		Meaning: "how readily the kernel moves the container's memory to swap; cgroups v2 have no such setting",
		read:    func(v string, s *Settings) (err error) { s.Swappiness, err = readSwappiness(v); return err },
		Tasks:   Replaced,
	},
	{
		Label: ExclusiveLabel, Value: "true or false",
		Meaning: "at most one task of the service runs at any moment; a node that loses contact with the managers stops the task",
		read:    func(v string, s *Settings) (err error) { s.Exclusive, err = parse.Bool(v); return err },
		Tasks:   Replaced, Log: LogValue,
	},
	{
		Label: LeaseLabel, Value: "a duration from 2s to 1h",
		Meaning: "how long an exclusive task, or a writer of a shoal.ha volume, keeps running without contact with the managers, " +
			"and therefore how long its replacement waits; 10s by default",
		read:  readLease,
		Tasks: Replaced, Log: LogValue,
	},
	{
		Label: StayLabel, Value: "true or false",
		Meaning: "running tasks are not replaced while their node is down, and the node keeps serving them without the managers, " +
			"even after a reboot; if unset, the node label with the same name applies",
		read: func(v string, _ *Settings) error { _, err := parse.Bool(v); return err },
		Log:  LogValue,
	},
	{
		Label: ReadyLabel, Value: "port or start",
		Meaning: "when a task without a health check gets traffic: once it accepts connections on its published ports, or as soon as it has started",
		read:    func(v string, s *Settings) (err error) { s.SkipPortCheck, err = readReady(v); return err },
		Tasks:   Replaced,
	},
	{
		Label: HostIPLabel, Value: "IP addresses of nodes, such as 127.0.0.1, or an address for each port or range, such as 127.0.0.1:5432,192.0.2.7:10000-20000/udp",
		Meaning: "published ports are open only on these IP addresses, on the nodes that have them; " +
			"127.0.0.1 allows connections only from the node itself, and 0.0.0.0 says that a port is public on purpose",
		read:  func(v string, _ *Settings) error { _, err := ParseHostIPs(v); return err },
		Tasks: Published,
		Part:  PartExposure,
	},
	{
		Label: ProxyProtocolLabel, Value: "v2",
		Meaning: "sends the client's address to tasks with the PROXY protocol on published TCP ports; the tasks must support this protocol",
		read:    func(v string, s *Settings) (err error) { s.ProxyProtocol, err = settingProxyProtocol(v); return err },
		Part:    PartExposure,
	},
	{
		Label: ScheduleLabel, Value: "a schedule as in crontab, such as 30 3 * * mon-fri or @daily",
		Meaning: "when a job runs; creating or updating a scheduled job does not start a run",
		read:    func(v string, s *Settings) error { s.Schedule = v; return nil }, // Package serviceapi parses the cron expression.
	},
	{
		Label: ScheduleLabel + ".timezone", Value: "a time zone, such as Europe/Berlin",
		Meaning: "the time zone of the schedule; UTC by default",
		read:    func(v string, s *Settings) error { s.TimeZone = v; return nil },
	},
	{
		Label: ScheduleLabel + ".overlap", Value: "skip, replace or allow",
		Meaning: "what happens when a job's run is due while the previous run is still active: " +
			"the new run is skipped, replaces the previous run, or runs at the same time",
		read: func(v string, s *Settings) (err error) { s.Overlap, err = settingOverlap(v); return err },
	},
	{
		Label: ScheduleLabel + ".deadline", Value: "a duration, such as 1h",
		Meaning: "how late a scheduled run may start if no manager could start it on time; 1h by default",
		read:    func(v string, s *Settings) (err error) { s.RunDeadline, err = settingDuration(v); return err },
	},
}

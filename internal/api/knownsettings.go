package api

// Labels of settings that other packages refer to.
const (
	PrivilegedLabel = SettingPrefix + "privileged"
	DevicesLabel    = SettingPrefix + "devices"
	GPUsLabel       = SettingPrefix + "gpus"
	RuntimeLabel    = SettingPrefix + "runtime"
	ReadyLabel      = SettingPrefix + "ready"
	ScheduleLabel   = SettingPrefix + "schedule"
	StoppedLabel    = SettingPrefix + "stopped"
	// ProxyProtocolLabel is also validated against the service's ports.
	ProxyProtocolLabel = SettingPrefix + "proxy-protocol"
)

const revisionLabel = SettingPrefix + "revision"

// Setting describes a service label with a meaning, as ServiceFields does Docker's fields.
type Setting struct {
	Label   string
	Value   string // accepted values, for users
	Meaning string
	read    func(value string, into *Settings) error // nil: package service/autoscale checks the value

	Tasks   Effect                                     // what a change does to running tasks
	Log     Log                                        // what the audit log has of a change
	Needs   func(*Settings) (p Privilege, needed bool) // the privilege for it; nil for none
	Guarded bool                                       // it also needs "swarm update --allow-privileged"
	Older   string                                     // what a node of the last release would do, which does not know the label; "" if it does
}

// KnownSettings are all settings but those of HTTP routes, which package lb/route reads. To add one,
// add an entry here and a field to Settings.
var KnownSettings = []Setting{
	{
		Label: StoppedLabel, Value: "true or false",
		Meaning: "no task of the service runs; the rest of its spec waits until it is started again",
		read:    func(v string, s *Settings) (err error) { s.Stopped, err = settingBool(v); return err },
	},
	{
		Label: "shoal.start-timeout", Value: "a duration, such as 5m",
		Meaning: "a task that is told to run and does not within this time is replaced, and counts as failed in an update",
		read:    func(v string, s *Settings) (err error) { s.StartTimeout, err = settingDuration(v); return err },
	},
	{
		Label: revisionLabel, Value: "a name, such as v1.4",
		Meaning: "what service history and service rollback --to call the revision",
		read:    func(v string, s *Settings) (err error) { s.RevisionName, err = settingName(v); return err },
	},
	{
		Label: BeforeLabel, Value: "one command of up to 4 kB, such as ./manage.py migrate, or sh -c 'a && b' for several",
		Meaning: "it runs once with the new spec before an update begins; if it fails, the service keeps the spec that it had",
		read:    readWords,
		Older:   "update the service without running the command if it led",
	},
	{
		Label: BeforeEntrypointLabel, Value: "one command, such as /usr/bin/env",
		Meaning: "it replaces the entrypoint of the service and its image for shoal.before",
		read:    readWords,
	},
	{
		Label: BeforeTimeoutLabel, Value: "a duration of up to 24h, such as 10m",
		Meaning: "after this time shoal.before is stopped, and has failed; 1h by default",
		read:    readBeforeTimeout,
	},
	{
		Label: FollowLabel, Value: "digest, or a range of versions such as v1.* or ^1.4",
		Meaning: "the service is updated when its tag is rebuilt, or its registry has a later version in this range",
		read:    readFollow,
		Log:     LogValue, Older: "not update the service if it led",
	},
	{
		Label: FollowEveryLabel, Value: "a duration of 10s or more, such as 1h",
		Meaning: "how often the registry is asked; 5m by default",
		read:    readFollowEvery,
	},
	{
		Label: AutoscaleLabel, Value: "a range of replicas, such as 2-10",
		Meaning: "the number of replicas follows the load, within this range; from 0, the service sleeps while nobody uses it",
		Log:     LogValue,
	},
	{
		Label: AutoscaleCPULabel, Value: "a percentage, such as 60%",
		Meaning: "how much of its CPU each task should use; 70% if no other label names a figure to follow",
	},
	{
		Label: AutoscaleMemoryLabel, Value: "a percentage, such as 80%",
		Meaning: "how much of its memory each task should use",
	},
	{
		Label: AutoscaleConnectionsLabel, Value: "a number, such as 100",
		Meaning: "how many open connections each task should have",
	},
	{
		Label: AutoscaleScheduleLabel, Value: "times and ranges, such as Europe/Berlin Mon-Fri 08:00-19:00 5-10; 2-4",
		Meaning: "other ranges at certain times; the first that applies counts",
	},
	{
		Label: AutoscaleCooldownLabel, Value: "a duration, such as 10m",
		Meaning: "how long fewer replicas must be enough before some are removed; 5m by default",
	},
	{
		Label: IdleLabel, Value: "a duration, such as 15m",
		Meaning: "how long no client must have been connected before all replicas are removed, if the range begins with 0; 15m by default",
	},
	{
		Label: WakeExceptLabel, Value: "addresses or subnets, such as 192.0.2.7,10.1.0.0/16",
		Meaning: "clients that do not start a service without replicas, and do not count as use, such as health checkers",
		read:    func(v string, s *Settings) (err error) { s.WakeExcept, err = readPrefixes(v); return err },
	},
	{
		Label: CanaryOfLabel, Value: "the name of a service",
		Meaning: "this service is the new version of that one, and gets some of its clients",
		read:    readCanaryOf,
		Tasks:   Published, Log: LogValue,
	},
	{
		Label: CanaryLabel, Value: "a share such as 10%, header:NAME=VALUE or cookie:NAME",
		Meaning: "which clients the new version gets; headers and cookies choose HTTP requests",
		read:    readCanary,
	},
	{
		Label: CanaryErrorsLabel, Value: "a percentage, such as 1%",
		Meaning: "the new version ends by itself if more of its HTTP requests fail",
		read:    func(v string, _ *Settings) error { _, err := readPercent(v); return err },
	},
	{
		Label: CanaryLatencyLabel, Value: "a duration, such as 500ms",
		Meaning: "it ends by itself if more than 5 % of them take longer",
		read:    func(v string, _ *Settings) error { _, err := settingDuration(v); return err },
	},
	{
		Label: CanaryForLabel, Value: "a duration, such as 30m",
		Meaning: "it becomes the present version after this time",
		read:    func(v string, _ *Settings) error { _, err := settingDuration(v); return err },
	},
	{
		Label: AllowFromLabel, Value: "services and stacks, such as web,stack:monitoring, or none or any",
		Meaning: "only their tasks may connect to those of this service",
		read:    readAllowFrom,
	},
	{
		Label: PreferLabel, Value: "a label of nodes, such as node.labels.zone",
		Meaning: "new connections go to tasks on nodes with the same value of this label as the node that the client came in by, as long as there are any",
		read:    readPrefer,
	},
	{
		Label: PrivilegedLabel, Value: "true or false",
		Meaning: "containers have all privileges of their node, if the swarm allows that",
		read:    func(v string, s *Settings) (err error) { s.Privileged, err = settingBool(v); return err },
		Tasks:   Replaced, Log: LogValue, Guarded: true,
		Needs: func(s *Settings) (Privilege, bool) { return Privilege{Name: PrivilegeAll}, s.Privileged },
	},
	{
		Label: DevicesLabel, Value: "devices as docker run takes them, such as /dev/fuse,/dev/sda:/dev/disk:r",
		Meaning: "containers may use these devices of their node, if the swarm allows that",
		read:    func(v string, s *Settings) (err error) { s.Devices, err = readDevices(v); return err },
		Tasks:   Replaced, Log: LogValue, Guarded: true,
		Needs: func(s *Settings) (Privilege, bool) { return Privilege{Name: PrivilegeDevice}, len(s.Devices) > 0 },
	},
	{
		Label: GPUsLabel, Value: "all or a number",
		Meaning: "containers may use that many of the node's GPUs, if the swarm allows that",
		read:    func(v string, s *Settings) (err error) { s.GPUs, err = readGPUs(v); return err },
		Tasks:   Replaced, Log: LogValue, Guarded: true,
		Needs: func(s *Settings) (Privilege, bool) { return Privilege{Name: PrivilegeDevice}, s.GPUs != 0 },
	},
	{
		Label: RuntimeLabel, Value: "a runtime of the engine, such as runsc",
		Meaning: "containers run in this runtime, on nodes whose engine has it",
		read:    func(v string, s *Settings) (err error) { s.Runtime, err = readRuntime(v); return err },
		Tasks:   Replaced, Log: LogValue, Older: "reject its tasks",
		Needs: func(s *Settings) (Privilege, bool) {
			return Privilege{Name: PrivilegeRuntime, Value: s.Runtime}, !CommonRuntime(s.Runtime)
		},
	},
	{
		Label: SwapLabel, Value: "an amount, such as 512M, or unlimited",
		Meaning: "how much swap each container may use beside the memory of its limit; as much as that without this label",
		read:    func(v string, s *Settings) (err error) { s.Swap, err = readSwap(v); return err },
		Tasks:   Replaced, Older: "reject its tasks",
	},
	{
		Label: SwappinessLabel, Value: "a number from 0 to 100",
		Meaning: "how readily the kernel moves the container's memory to swap; cgroups v2 have no such setting",
		read:    func(v string, s *Settings) (err error) { s.Swappiness, err = readSwappiness(v); return err },
		Tasks:   Replaced, Older: "reject its tasks",
	},
	{
		Label: ExclusiveLabel, Value: "true or false",
		Meaning: "at most one task of the service runs at any moment; a node that has lost the managers stops it",
		read:    func(v string, s *Settings) (err error) { s.Exclusive, err = settingBool(v); return err },
		Tasks:   Replaced, Log: LogValue, Older: "not keep a second task from running",
	},
	{
		Label: LeaseLabel, Value: "a duration from 2s to 1h",
		Meaning: "how long an exclusive task goes on without managers, and so how long its replacement waits; 10s by default",
		read:    readLease,
		Tasks:   Replaced, Log: LogValue, Older: "reject its tasks",
	},
	{
		Label: StayLabel, Value: "true or false",
		Meaning: "running tasks are not replaced while their node is down, and it serves them alone, also after a reboot; without it, the node's label of this name counts",
		read:    func(v string, _ *Settings) error { _, err := settingBool(v); return err },
		Log:     LogValue, Older: "replace the tasks of a node that is down if it led",
	},
	{
		Label: ReadyLabel, Value: "port or start",
		Meaning: "when a task without a health check gets traffic: once it accepts connections on its published ports, or as soon as it has started",
		read:    func(v string, s *Settings) (err error) { s.SkipPortCheck, err = readReady(v); return err },
		Tasks:   Replaced,
	},
	{
		Label: HostIPLabel, Value: "addresses of nodes, such as 127.0.0.1, or for one port each, such as 127.0.0.1:5432,192.0.2.7:53/udp",
		Meaning: "published ports are open only on these addresses of the nodes that have them; on 127.0.0.1, only for the node itself",
		read:    func(v string, _ *Settings) error { _, err := ParseHostIPs(v); return err },
		Tasks:   Published, Older: "open the ports on all addresses",
	},
	{
		Label: ProxyProtocolLabel, Value: "v2",
		Meaning: "tasks are told of their clients on published TCP ports by PROXY protocol, and have to understand it",
		read:    func(v string, s *Settings) (err error) { s.ProxyProtocol, err = settingProxyProtocol(v); return err },
	},
	{
		Label: ScheduleLabel, Value: "a schedule as in crontab, such as 30 3 * * mon-fri or @daily",
		Meaning: "when a job runs; creating or updating it does not start it",
		read:    func(v string, s *Settings) error { s.Schedule = v; return nil }, // serviceapi parses it
	},
	{
		Label: ScheduleLabel + ".timezone", Value: "a time zone, such as Europe/Berlin",
		Meaning: "the time zone of the schedule; UTC without it",
		read:    func(v string, s *Settings) error { s.TimeZone = v; return nil },
	},
	{
		Label: ScheduleLabel + ".overlap", Value: "skip, replace or allow",
		Meaning: "what becomes of a run that is due while the last one has not ended: it is left out, takes its place, or runs beside it",
		read:    func(v string, s *Settings) (err error) { s.Overlap, err = settingOverlap(v); return err },
	},
	{
		Label: ScheduleLabel + ".deadline", Value: "a duration, such as 1h",
		Meaning: "how late a run may start if no manager could start it on time; 1h without it",
		read:    func(v string, s *Settings) (err error) { s.RunDeadline, err = settingDuration(v); return err },
	},
}

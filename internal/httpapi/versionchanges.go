package httpapi

// change is a change in the meaning of a request between two versions of Docker's API. Clients of shoal use
// API versions up to maxVersion regardless of what the node's Docker engine supports, so shoal must perform
// the version handling that the engine performs only for its direct clients.
type change struct {
	since   version
	method  string
	pattern string // the pattern for the URL path; * matches one or more path segments
	what    string
	// toOlder rewrites a request that relies on this API change for a Docker engine that predates the change.
	// toNewer rewrites an older request for an engine that no longer supports the request's API version. If
	// one of these functions is nil, no translation is needed, and the description in the field "what"
	// explains why.
	toOlder, toNewer rule
}

// changes lists the changes between Docker API versions that affect requests. It was compiled from Docker's
// documentation of versions 1.25 to 1.56 (docs/api), the routers of the Docker daemon (api/server/router),
// and the version checks in the Docker client. It omits changes that only add fields to a response. The rules
// are applied in this order.
var changes = []change{
	{version{1, 25}, "POST", "/containers/create", "AutoRemove: in earlier API versions, the client removes the container itself", nil, onCreate(keepContainer)},
	{version{1, 40}, "POST", "/containers/create", "IpcMode defaults to private; in earlier API versions it defaulted to shareable", nil, onCreate(shareIPC)},
	{version{1, 41}, "POST", "/containers/create", "CgroupnsMode: if it is unset, both older and newer engines use their own default", nil, nil},
	{version{1, 41}, "GET", "/images/json", "the query parameter filter was replaced by filters", nil, filterImages},

	{version{1, 42}, "POST", "/volumes/prune", "volume prune removes only anonymous volumes, and removes named volumes only with " +
		"the filter all", pruneAnonymous, pruneAll},
	{version{1, 42}, "POST", "/containers/*/stop", "signal", refuseQuery("signal", "--signal"), dropQuery("signal")},
	{version{1, 42}, "POST", "/containers/*/restart", "signal", refuseQuery("signal", "--signal"), dropQuery("signal")},
	{version{1, 42}, "GET", "/containers/*/attach/ws", "the parameters stdin, stdout and stderr are honored; " +
		"in earlier API versions, all three streams are always attached", nil, attachAll},
	{version{1, 42}, "POST", "/containers/create", "KernelMemory is ignored; mount options for a different mount type are " +
		"rejected, whereas earlier API versions ignored them", onCreate(dropKernelMemory), onCreate(dropStrayOptions)},
	{version{1, 42}, "POST", "/containers/*/update", "KernelMemory is ignored", onBody(dropUpdatedKernelMemory), nil},
	{version{1, 42}, "POST", "/containers/create", "BindOptions.CreateMountpoint: an older engine reports which host path is " +
		"missing instead of creating it", nil, nil},
	{version{1, 42}, "POST", "/containers/create", "ConsoleSize: clients set the terminal size again once the container is running", nil, nil},
	{version{1, 42}, "POST", "/containers/*/exec", "ConsoleSize: clients set the terminal size again once the command is running", nil, nil},
	{version{1, 42}, "GET", "/images/json", "shared-size: an older engine returns -1, which means that the size is unknown", nil, nil},
	{version{1, 42}, "GET", "/system/df", "type: an older engine reports the disk usage of all object types, which includes the " +
		"requested ones", nil, nil},

	{version{1, 43}, "POST", "/containers/create", "Annotations", onCreate(refuseIf("--annotation", annotated)), nil},

	{version{1, 44}, "POST", "/containers/create", "Healthcheck.StartInterval", onCreate(refuseIf("--health-start-interval", createSetsStartInterval)), nil},
	{version{1, 44}, "POST", "/commit", "Healthcheck.StartInterval", onBody(refuseIf("--health-start-interval", configSetsStartInterval)), nil},
	{version{1, 44}, "POST", "/containers/create", "read-only bind mounts are recursively read-only if the kernel supports it or " +
		"the client requires it. Mounts in Binds have no option to disable this, so they are also recursively read-only for an old client", onCreate(refuseIf("--mount bind-recursive=readonly", anyMount(forcedReadOnly))), onCreate(bindAsBefore)},
	{version{1, 44}, "POST", "/containers/create", "each network endpoint has its own MAC address; " +
		"in earlier API versions, the container had a single MAC address", onCreate(moveMAC), nil},
	{
		version{1, 44},
		"POST",
		"/networks/*/connect",
		"each network endpoint has its own MAC address",
		onBody(refuseIf("--network mac-address", onConnect(hasMAC))),
		nil,
	},
	{version{1, 44}, "POST", "/networks/create", "a duplicate network name is rejected; earlier API versions rejected it only " +
		"with CheckDuplicate", onBody(checkDuplicate), nil},

	{
		version{1, 45},
		"POST",
		"/containers/create",
		"VolumeOptions.Subpath: an older engine mounts the whole volume",
		onCreate(refuseIf("--mount volume-subpath", anyMount(ofSubpath))),
		nil,
	},

	{version{1, 46}, "POST", "/containers/create", "TmpfsOptions.Options", onCreate(refuseIf("--mount tmpfs-options", anyMount(withOptions))), nil},
	{
		version{1, 46},
		"POST",
		"/containers/create",
		"sysctls for a single network endpoint",
		onCreate(refuseIf(optionSysctls, anyEndpoint(hasOption(optionSysctls)))),
		nil,
	},
	{
		version{1, 46},
		"POST",
		"/networks/*/connect",
		"sysctls for a single network endpoint",
		onBody(refuseIf(optionSysctls, onConnect(hasOption(optionSysctls)))),
		nil,
	},
	{
		version{1, 46},
		"POST",
		"/images/*/push",
		"platform: an older engine pushes all platforms of the image that it has",
		refuseQuery("platform", "--platform"),
		dropQuery("platform"),
	},

	{version{1, 47}, "GET", "/images/json", "manifests: an optional part of the response that engines may omit", nil, nil},

	{version{1, 48}, "POST", "/containers/create", "mounts of type image", onCreate(refuseIf("--mount type=image", anyMount(ofImage))), nil},
	{version{1, 48}, "POST", "/containers/create", "GwPriority", onCreate(refuseIf("--network gw-priority", anyEndpoint(hasPriority))), nil},
	{
		version{1, 48},
		"POST",
		"/containers/create",
		"custom names for a container's network interfaces",
		onCreate(refuseIf(optionInterface, anyEndpoint(hasOption(optionInterface)))),
		nil,
	},
	{
		version{1, 48},
		"POST",
		"/networks/*/connect",
		"custom names for a container's network interfaces",
		onBody(refuseIf(optionInterface, onConnect(hasOption(optionInterface)))),
		nil,
	},
	{version{1, 48}, "POST", "/networks/*/connect", "GwPriority", onBody(refuseIf("--gw-priority", onConnect(hasPriority))), nil},
	{
		version{1, 48},
		"POST",
		"/networks/create",
		"EnableIPv4: an older engine ignores the field and assigns IPv4 addresses anyway",
		onBody(refuseIf("--ipv4=false", withoutIPv4)),
		nil,
	},
	{version{1, 48}, "POST", "/build/prune", "reserved-space replaces keep-storage, and two more size limits were added; " +
		"without any limit, the whole build cache is removed", pruneCache, nil},
	{version{1, 48}, "GET", "/images/*/json", "manifests: an optional part of the response that engines may omit", nil, nil},
	{version{1, 48}, "GET", "/images/*/history", "platform", refuseQuery("platform", "--platform"), nil},
	{version{1, 48}, "GET", "/images/*/get", "platform", refuseQuery("platform", "--platform"), nil},
	{version{1, 48}, "GET", "/images/get", "platform", refuseQuery("platform", "--platform"), nil},
	{version{1, 48}, "POST", "/images/load", "platform", refuseQuery("platform", "--platform"), nil},

	{version{1, 49}, "GET", "/images/*/json", "platform", refuseQuery("platform", "--platform"), nil},

	{version{1, 50}, "DELETE", "/images/*", "platforms: an older engine removes the image for all platforms", refuseQuery("platforms", "--platform"), nil},

	{version{1, 52}, "GET", "/images/*/get", "several platforms", refuseSeveral("platform", "--platform"), nil},
	{version{1, 52}, "GET", "/images/get", "several platforms", refuseSeveral("platform", "--platform"), nil},
	{version{1, 52}, "POST", "/images/load", "several platforms", refuseSeveral("platform", "--platform"), nil},
	{version{1, 52}, "POST", "/containers/create", "MacAddress of the container is ignored: clients set that of a network", nil, nil},
	{version{1, 52}, "GET", "/system/df", "the response has a summary for each kind of object, and lists the individual objects " +
		"only on request", summarizeDisk, nil},
	{version{1, 52}, "GET", "/events", "shoal serves this endpoint itself, so no translation is needed", nil, nil},

	{version{1, 53}, "GET", "/images/*/json", "Identity: an optional part of the response that engines may omit", nil, nil},

	{version{1, 54}, "GET", "/images/json", "identity: an optional part of the response that engines may omit", nil, nil},
	{version{1, 54}, "POST", "/networks/*/connect", "the endpoint's MAC address is honored; " +
		"engines accepted the field from API 1.44 on, but ignored it", onBody(refuseIf("--network mac-address", onConnect(hasMAC))), nil},

	{version{1, 55}, "GET", "/images/*/attestations", "attestations of an image", func(t *translation) error { return t.refuse("image attestations") }, nil},
	{
		version{1, 55},
		"POST",
		"/containers/*/update",
		"resource limits for individual devices are honored; earlier API versions ignored them",
		onBody(refuseIf("limits for single devices", limitsDevices)),
		nil,
	},

	{version{1, 56}, "GET", "/containers/json", "the filter annotation: an older engine reports an unknown filter itself", nil, nil},
	{version{1, 56}, "POST", "/containers/create", "Umask", onBody(refuseIf("--umask", setsUmask)), nil},

	// This rule must be last, because it sends the request to the Docker engine itself.
	{version{1, 44}, "POST", "/containers/create", "a container can be created with several networks", onCreate(connectOthers), nil},
}

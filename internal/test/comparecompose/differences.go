package comparecompose

import (
	"slices"
	"strings"
)

// difference is an intended difference between the two products. Its rule says what shoal must show instead, and
// when, so that it hides no fault.
type difference struct {
	// name is the first column of the table in the manual.
	name     string
	explains func(comparison, mismatch) bool
}

// differences has the rows of the table in docs/reference/up.md, in the same order.
var differences = []difference{
	{"Failed deployments", keepsPreviousRelease},
	{riskyChanges, func(comparison, mismatch) bool { return false }},
	{"Edited files", deploysEditedFiles},
	{"Builds", buildsChangedFiles},
	{"Unchanged containers", keepsUnchangedContainers},
	{"Stopped containers", replacesStoppedContainers},
	{"Setup steps", skipsCompletedSetup},
	{"Anonymous volumes", keepsAnonymousVolumes},
	{"Replicas", keepsReplicas},
	{"Replicas with --no-recreate", keepsReplicasWithoutRecreating},
	{"One-off commands", runsOneOffWithoutHostname},
	{"Container names", resolvesReplicaNames},
}

// riskyChanges explains no mismatch. A command that shoal refuses as risky is repeated with --yes, and must then agree.
const riskyChanges = "Risky changes"

// confirmed returns a step that repeats the command with --yes.
func (s step) confirmed() step {
	s.Files, s.Push, s.Pull = nil, nil, ""
	s.Args = slices.Insert(slices.Clone(s.Args), slices.Index(s.Args, s.verb)+1, "--yes")
	return s
}

// keepsPreviousRelease accepts that a broken release fails the command, and that the project is as it was before.
func keepsPreviousRelease(c comparison, m mismatch) bool {
	switch {
	case c.step().Broken == "":
		return false
	case m.key == exitCode:
		return m.shoal == "1"
	case m.kind == "starts":
		return m.subject == c.step().Broken
	}
	// An update stops at the first replica that fails, so only that replica of the broken service has a new container.
	hasOneNew := m.isScratchFile() && m.subject == c.step().Broken && m.shoal == absent+" | "+writtenIn(c.index-1)
	return m.shoal == c.shoalBefore(m.key) || m.kind == "file" && m.shoal == writtenIn(c.index-1) || hasOneNew
}

// mountedFrom has the file of the project that each path in a container comes from.
var mountedFrom = map[string]string{
	"/etc/app.conf": confFile, "/site/index.html": siteFile, "/run/secrets/password": secretFile, "/etc/app.cfg": configFile,
}

// deploysEditedFiles accepts that a service sees the old content of a file until it is deployed, and is then replaced.
func deploysEditedFiles(c comparison, m mismatch) bool {
	service := c.serviceOf(m)
	if m.kind == "starts" {
		for path := range mountedFrom {
			key := service + " file " + path
			before, now := c.shoalBefore(key), c.shoalNow().get(key)
			if before != absent && now != before && now == c.composeNow().get(key) {
				return m.shoal == c.shoalNow().get(service+" running")
			}
		}
	}
	source, isMounted := mountedFrom[m.name]
	return m.kind == "file" && isMounted && c.isContentSinceDeployment(service, source, m.shoal)
}

// isContentSinceDeployment reports whether a file of the project has had some content at or after the last "up" of a service.
func (c comparison) isContentSinceDeployment(service, source, content string) bool {
	for _, earlier := range slices.Backward(c.steps[:c.index+1]) {
		if content == earlier.project.texts[source] {
			return true
		}
		if earlier.deploys(service) {
			break
		}
	}
	return false
}

// buildsChangedFiles accepts that shoal runs a build of the current files where Docker Compose waits for --build.
func buildsChangedFiles(c comparison, m mismatch) bool {
	const key = web + " file /built"
	switch {
	case m.key == web+" starts":
		compose, shoal := c.composeNow().get(key), c.shoalNow().get(key)
		isAhead := shoal != compose && shoal != c.shoalBefore(key)
		wasAhead := c.index > 0 && shoal == compose && shoal == c.shoalBefore(key) && compose != c.compose[c.index-1].get(key)
		return isAhead || wasAhead
	case m.kind != "file" || m.name != "/built":
		return false
	}
	return c.isContentSinceDeployment(web, builtFile, m.shoal)
}

// keepsUnchangedContainers accepts that a container keeps running after an edit of its service's ports or replicas, and
// after -V. The other facts show whether the container has everything else that the command asks for.
func keepsUnchangedContainers(c comparison, m mismatch) bool {
	hasKept := c.shoalNow().count(m.subject+" running") > c.shoalNow().count(m.subject+" starts")
	if m.kind != "starts" || !hasKept || c.step().hasFlag("--force-recreate") || !c.composeHasCreated(m.subject) {
		return false
	}
	now := c.step().project.find(m.subject)
	for i := c.index - 1; i >= 0 && now != nil; i-- {
		if c.at(i).composeHasCreated(m.subject) {
			then := c.steps[i].project.find(m.subject)
			return c.step().hasFlag("-V") || then.replicas != now.replicas || !slices.Equal(then.ports, now.ports)
		}
	}
	return false
}

// replacesStoppedContainers accepts a new container where Docker Compose starts the old one again.
func replacesStoppedContainers(c comparison, m mismatch) bool {
	service := c.serviceOf(m)
	if c.step().verb == "cp" && c.composeNow().count(service+" running") == 0 {
		return m.subject == command && c.shoalNow()[exitCode] == "1"
	}
	return m.isScratchFile() && m.shoal == absent && c.composeNow().count(service+" starts") > 0
}

// skipsCompletedSetup accepts that a setup step does not run again with the same settings for the same database container.
func skipsCompletedSetup(c comparison, m mismatch) bool {
	if m.subject != migrate || c.shoalNow().count(migrate+" starts") > 0 || c.composeHasCreated(db) {
		return false
	}
	for _, earlier := range slices.Backward(c.shoal[:c.index]) {
		if earlier.count(migrate+" starts") > 0 {
			return m.kind == "starts" || earlier.get(m.key) == m.compose
		}
	}
	return false
}

// keepsAnonymousVolumes accepts the old content of an anonymous volume after its container was removed, until a command
// asks for a new volume.
func keepsAnonymousVolumes(c comparison, m mismatch) bool {
	if m.kind != "file" || !strings.HasPrefix(m.name, "/cache/") || m.shoal == absent || c.step().verb == "run" && m.subject == command {
		return false
	}
	service := c.serviceOf(m)
	for i, earlier := range slices.Backward(c.steps[:c.index+1]) {
		hasFewer := i > 0 && c.compose[i].count(service+" running") < c.compose[i-1].count(service+" running")
		isScaledDown := hasFewer && (earlier.verb == "up" || earlier.verb == "scale")
		switch {
		case earlier.hasFlag("-v"), earlier.hasFlag("-V"):
			return false
		case earlier.verb == "down", earlier.verb == "rm" && earlier.concerns(service), isScaledDown:
			return true
		}
	}
	return false
}

// keepsReplicas accepts that a service keeps the second replica that a command gave it, where Docker Compose returns to one.
func keepsReplicas(c comparison, m mismatch) bool {
	service := c.serviceOf(m)
	if m.kind == "name" {
		return m.compose == absent && m.name == c.step().project.containerName(m.shoal, 2) && c.hasKeptReplica(m.shoal)
	}
	if c.step().Output == outputStates && m.subject == command {
		return m.compose == strings.Join(slices.Compact(strings.Split(m.shoal, ", ")), ", ") && slices.ContainsFunc(scalable, c.hasKeptReplica)
	}
	if !c.hasKeptReplica(service) && (c.index == 0 || !c.at(c.index-1).hasKeptReplica(service)) {
		return false
	}
	difference := c.shoalNow().count(m.key) - c.composeNow().count(m.key)
	switch m.kind {
	case "running":
		return difference == 1
	case "starts":
		return difference == 1 || difference == -1 // The kept replica is replaced, or does not have to be added.
	}
	return false
}

// keepsReplicasWithoutRecreating accepts that --no-recreate leaves the number of replicas as it is, too.
func keepsReplicasWithoutRecreating(c comparison, m mismatch) bool {
	if !c.step().hasFlag("--no-recreate") || c.index == 0 {
		return false
	}
	isScaled := func(service string) bool {
		key := service + " running"
		return c.shoalNow().get(key) == c.shoalBefore(key) && c.composeNow().count(key) != c.shoalNow().count(key)
	}
	switch m.kind {
	case "running":
		return isScaled(m.subject)
	case "starts":
		return isScaled(m.subject) && c.shoalNow().count(m.key) == 0
	case "name":
		return slices.ContainsFunc(scalable, func(s string) bool { return isScaled(s) && m.name == c.step().project.containerName(s, 2) })
	}
	return m.isScratchFile() && isScaled(m.subject) && m.shoal == writtenIn(c.index-1)
}

// scalable are the services that commands scale.
var scalable = []string{web, worker}

// hasKeptReplica reports whether a command has scaled a service to two replicas, and a later deployment has not named a number.
func (c comparison) hasKeptReplica(service string) bool {
	isDeployedSince := false
	for _, earlier := range slices.Backward(c.steps[:c.index+1]) {
		model := earlier.project.find(service)
		switch {
		case earlier.hasFlag(service + "=2"):
			return isDeployedSince
		case earlier.hasFlag(service + "=1"), earlier.hasFlag(service + "=0"), earlier.verb == "down":
			return false
		case earlier.deploys(service) && model.replicas > 0:
			return false
		}
		isDeployedSince = isDeployedSince || earlier.verb == "up"
	}
	return false
}

// runsOneOffWithoutHostname accepts that the container of "run" does not have the service's host name.
func runsOneOffWithoutHostname(c comparison, m mismatch) bool {
	return c.step().verb == "run" && m.key == command+" process hostname" && m.shoal == absent
}

// resolvesReplicaNames accepts that PROJECT-SERVICE-1 reaches a service with a container_name wherever that name does.
func resolvesReplicaNames(c comparison, m mismatch) bool {
	p := c.step().project
	return m.kind == "name" && m.compose == absent && m.name == p.containerName(m.shoal, 1) &&
		c.composeNow().get(m.subject+" name "+p.chosenName(m.shoal)) == m.shoal
}

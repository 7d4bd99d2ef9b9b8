package schema

import (
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/lb/route"
)

// label is the declaration of a label. value describes the accepted values, as in the manual and in error messages.
type label struct{ name, value, meaning string }

func serviceLabels() (labels []label) {
	for _, s := range api.KnownSettings {
		labels = append(labels, label{s.Label, s.Value, s.Meaning})
	}
	for _, s := range route.Settings() {
		labels = append(labels, label{s.Label, s.Value, s.Meaning})
	}
	return labels
}

const boolean = "true or false"

// volumeLabels returns the labels of volumes. Package api declares only their names.
func volumeLabels() (labels []label) {
	described := map[string]label{}
	for _, l := range []label{
		{api.HomeLabel, boolean, "whether the volume has a home node, on which the services that use it run"},
		{api.HALabel, boolean, "high availability: continuous replication, fencing and a failover within seconds"},
		{api.CopiesLabel, "a number, such as 2", "how many nodes have the data, including the home node"},
		{api.CopyEveryLabel, "a duration, such as 5m", "the replication interval"},
		{api.CopyLimitLabel, "a rate, such as 20MB/s", "the bandwidth limit of each transfer"},
		{api.FailoverLabel, "manual or a duration, such as 10m", "how long the home node must be lost before an automatic failover that may lose the last writes"},
		{api.PauseLabel, boolean, "with false, replication and backups read files while they change"},
		{api.BackupLabel, boolean, "with false, full backups leave the volume out"},
		{api.BeforeBackupLabel, "a shell command", "runs in a task before a backup"},
		{api.AfterBackupLabel, "a shell command", "runs in a task after a backup"},
		{api.VolumeOverlapLabel, boolean, "an old and a new task may write the volume at the same time"},
		{api.ShrinkLabel, boolean, "no earlier replica or backup is kept when the volume shrinks"},
		{api.TrashLabel, "a duration, such as 7d", "how long the volume's data stays in the trash"},
		{api.RestorePointsLabel, "never", "leaves the volume out of the restore points of its stack"},
	} {
		described[l.name] = l
	}
	for _, name := range api.VolumeSettingLabels() {
		l := described[name]
		l.name = name
		labels = append(labels, l)
	}
	return labels
}

// The declarations describe values in a few fixed phrases. A value that is described in other words is not checked.
var (
	choicesPhrase  = lazyregexp.New(`^[a-z0-9]+((, [a-z0-9]+)* or [a-z0-9]+)?$`)
	durationPhrase = lazyregexp.New(`^a duration( of [^,]+| from [^,]+)?(, such as \S+)?$`)
	numberPhrase   = lazyregexp.New(`^a (number|port)( from [^,]+)?(, such as \S+)?$`)
	examplePhrase  = lazyregexp.New(`, such as (\S+)$`)
)

// These patterns follow package parse.
const (
	booleanPattern  = `^([Tt]([Rr][Uu][Ee])?|[Ff]([Aa][Ll][Ss][Ee])?|[Yy][Ee][Ss]|[Nn][Oo]|[Oo][Nn]|[Oo][Ff][Ff]|[01])$`
	durationPattern = `^(0|([0-9.]+(ns|us|µs|ms|s|m|h|d|w))+)$`
	numberPattern   = `^[0-9]+$`
)

// choices returns all values of a label that has a fixed list of them.
func (l label) choices() []string {
	if !choicesPhrase().MatchString(l.value) {
		return nil
	}
	return strings.Split(strings.ReplaceAll(l.value, " or ", ", "), ", ")
}

// examples returns the value that the description gives as its only example.
func (l label) examples() []string {
	if match := examplePhrase().FindStringSubmatch(l.value); match != nil {
		return match[1:]
	}
	return nil
}

func (l label) schema() object {
	text := func(pattern string) object {
		return object{"type": "string", "pattern": pattern, "patternErrorMessage": "Must be " + l.value + "."}
	}
	s := object{}
	switch {
	case l.value == boolean:
		s = orVariable(text(booleanPattern), object{"type": "boolean"}, object{"type": "integer", "minimum": 0, "maximum": 1})
	case l.choices() != nil:
		s = orVariable(object{"enum": l.choices()})
	case durationPhrase().MatchString(l.value):
		s = orVariable(text(durationPattern), object{"type": "integer", "minimum": 0, "maximum": 0})
	case numberPhrase().MatchString(l.value):
		s = orVariable(text(numberPattern), object{"type": "integer", "minimum": 0})
	}
	if l.meaning != "" {
		s["description"] = format.Title(l.meaning) + ". The value is " + l.value + "."
	}
	if examples := l.examples(); examples != nil {
		s["examples"] = examples
	}
	return s
}

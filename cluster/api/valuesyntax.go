package api

import (
	"slices"
	"strconv"
	"strings"

	"shoal/cluster/lib/parse"
)

// FeatureValueSyntax means that the daemon accepts days and weeks in all labels that are durations, and
// "yes", "no", "on" and "off" in all labels that are booleans. The older shoal release 0.3.0 would ignore
// or misread such a value.
const FeatureValueSyntax Feature = "value-syntax"

// NewerValue is a label whose value uses the newer syntax, such as "2w" or "yes". Only daemons with
// FeatureValueSyntax parse such a value correctly.
type NewerValue struct {
	Label, Value string
	// Portable is a value with the same meaning that older daemons read, too.
	Portable string
}

// labelSyntax is a group of labels whose values the older shoal release 0.3.0 parses with the same rules.
type labelSyntax struct {
	labels []string
	// portable converts a label value to the syntax that the older shoal release 0.3.0 can parse. It
	// returns invalid values unchanged.
	portable func(value string) string
}

// These lists name the labels whose values older daemons parse with a more limited syntax. A label that was
// introduced after FeatureValueSyntax needs no entry.
var (
	serviceSyntax = []labelSyntax{
		{[]string{StoppedLabel, PrivilegedLabel, ExclusiveLabel, StayLabel}, portableBool},
		{[]string{
			SettingPrefix + "start-timeout", BeforeTimeoutLabel, FollowEveryLabel, AutoscaleCooldownLabel, IdleLabel,
			CanaryLatencyLabel, CanaryForLabel, LeaseLabel, ScheduleLabel + ".deadline",
		}, parse.WithoutDays},
		{[]string{ScheduleLabel}, portableSchedule},
	}
	routeSyntax = []labelSyntax{
		{[]string{HTTPLabel + ".sticky", HTTPLabel + ".strip", StripAuthLabel}, portableBool},
		{[]string{HTTPLabel + ".timeout"}, parse.WithoutDays},
	}
	volumeSyntax = []labelSyntax{
		{[]string{HomeLabel, PauseLabel, VolumeOverlapLabel, ShrinkLabel}, portableBool},
		{[]string{CopyEveryLabel, FailoverLabel}, parse.WithoutDays},
		{[]string{TrashLabel}, portableDays},
	}
	nodeSyntax = []labelSyntax{
		{[]string{MeteredLabel, RelayLabel, StayLabel}, portableNodeBool},
		{[]string{RemoveAfterLabel}, portableDays},
	}
	clusterSyntax = []labelSyntax{
		{[]string{SettingPrefix + "allow-privileged", SettingPrefix + "traefik-labels", VolumeHomesLabel}, portableBool},
		{[]string{SettingPrefix + "backup-every", DownAfterLabel}, parse.WithoutDays},
		{[]string{SettingPrefix + "audit.keep"}, portableDays},
	}
)

// NewerServiceValues returns the labels of a service whose values use a syntax that older daemons cannot
// parse (FeatureValueSyntax).
func NewerServiceValues(labels map[string]string) []NewerValue {
	return slices.Concat(newerValues(serviceSyntax, labels), newerValues(routeSyntax, labels))
}

// NewerVolumeValues returns the labels of a volume whose values use a syntax that older daemons cannot parse
// (FeatureValueSyntax).
func NewerVolumeValues(labels map[string]string) []NewerValue {
	return newerValues(volumeSyntax, labels)
}

// NewerNodeValues returns the labels of a node whose values use a syntax that older daemons cannot parse
// (FeatureValueSyntax).
func NewerNodeValues(labels map[string]string) []NewerValue { return newerValues(nodeSyntax, labels) }

// NewerClusterValues returns the labels of the cluster whose values use a syntax that older daemons cannot
// parse (FeatureValueSyntax).
func NewerClusterValues(labels map[string]string) []NewerValue {
	return newerValues(clusterSyntax, labels)
}

func newerValues(syntax []labelSyntax, labels map[string]string) (found []NewerValue) {
	for _, group := range syntax {
		for _, label := range group.labels {
			value := strings.TrimSpace(labels[label])
			if value == "" {
				continue
			}
			if portable := group.portable(value); portable != value {
				found = append(found, NewerValue{Label: label, Value: labels[label], Portable: portable})
			}
		}
	}
	return found
}

func portableBool(value string) string {
	if _, err := parse.BasicBool(value); err == nil {
		return value
	}
	if on, err := parse.Bool(value); err == nil {
		return strconv.FormatBool(on)
	}
	return value
}

// portableNodeBool converts any spelling of true in a node label to "true", because older daemons treat every
// other value as false.
func portableNodeBool(value string) string {
	if parse.IsTrue(value) {
		return "true"
	}
	return value
}

// portableDays converts a duration in a label to a form that older daemons can parse. It leaves a whole
// number of days unchanged, because older daemons accept that form in these labels.
func portableDays(value string) string {
	if _, err := strconv.ParseUint(strings.TrimSuffix(value, "d"), 10, 16); err == nil {
		return value
	}
	return parse.WithoutDays(value)
}

// portableSchedule converts the duration in an "@every DURATION" schedule to a form that older daemons can parse.
func portableSchedule(value string) string {
	fields := strings.Fields(value)
	if len(fields) < 2 || fields[len(fields)-2] != "@every" {
		return value
	}
	interval := fields[len(fields)-1]
	return strings.TrimSuffix(value, interval) + parse.WithoutDays(interval)
}

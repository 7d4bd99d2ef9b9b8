package audit

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// These cluster labels configure the audit log.
const (
	LabelKeep = api.SettingPrefix + "audit.keep"
	LabelSize = api.SettingPrefix + "audit.size"
	LabelTo   = api.SettingPrefix + "audit.to"
)

// Labels returns all cluster labels that configure the audit log.
func Labels() []string { return []string{LabelKeep, LabelSize, LabelTo} }

// WithoutPassword returns a cluster's labels with the credentials removed from the URL of the audit log receiver.
func WithoutPassword(labels map[string]string) map[string]string {
	to, err := ParseTarget(labels[LabelTo])
	if err != nil {
		return labels // No audit log receiver is configured.
	}
	labels = maps.Clone(labels)
	labels[LabelTo] = to.String()
	return labels
}

// Settings say how long audit log entries are kept and where they are forwarded to.
type Settings struct {
	Keep time.Duration // how long entries are kept; 0 disables the audit log
	Size int64         // the maximum total size of the compressed entries, in bytes
	To   *Target       // the receiver that entries are forwarded to; nil if they are not forwarded
}

const (
	defaultKeep = 90 * day
	defaultSize = 16 << 20
	minSize     = 256 << 10
	maxSize     = 256 << 20 // The size is limited because managers keep the audit log in memory and in every raft snapshot.
	day         = 24 * time.Hour
)

// ReadSettings parses the audit log settings from a cluster's labels.
func ReadSettings(labels map[string]string) (Settings, error) {
	s := Settings{Keep: defaultKeep, Size: defaultSize}
	var err error
	if v := labels[LabelKeep]; v != "" {
		if s.Keep, err = age(v); err != nil {
			return s, fmt.Errorf("label %s=%s: %w", LabelKeep, v, err)
		}
	}
	if v := labels[LabelSize]; v != "" {
		if s.Size, err = parse.Size(v); err != nil || s.Size < minSize || s.Size > maxSize {
			return s, fmt.Errorf("label %s=%s: must be a size from 256k to 256m, such as 32m", LabelSize, v)
		}
	}
	if v := labels[LabelTo]; v != "" {
		if s.To, err = ParseTarget(v); err != nil {
			// The error omits the label's value, because the value may contain a password.
			return s, fmt.Errorf("label %s: %w", LabelTo, err)
		}
	}
	return s, nil
}

// age parses the retention time of the audit log. In addition to Go durations, it accepts a number of days,
// such as 90d.
func age(text string) (time.Duration, error) {
	d, err := parse.Duration(text)
	if err != nil || d != 0 && d < time.Hour {
		return 0, errors.New("must be a duration of at least an hour, such as 90d or 12h, or 0 to disable the audit log")
	}
	return d, nil
}

// settingsOf returns the cluster's audit log settings.
func settingsOf(v *store.View) Settings {
	cl := v.Cluster()
	if cl == nil || !cl.AuditLog && !slices.ContainsFunc(Labels(), func(l string) bool { return cl.Spec.Labels[l] != "" }) {
		return Settings{}
	}
	s, err := ReadSettings(cl.Spec.Labels)
	// The audit log labels were validated when they were stored. A parse error therefore means that a newer
	// shoal version wrote values that this version does not understand.
	if err != nil {
		return Settings{Keep: defaultKeep, Size: maxSize}
	}
	return s
}

// On reports whether a cluster has an audit log.
func On(v *store.View) bool { return settingsOf(v).Keep > 0 }

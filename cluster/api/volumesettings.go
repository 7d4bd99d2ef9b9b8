package api

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/nearest"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// These volume labels configure how shoal manages a volume.
const (
	HomeLabel         = SettingPrefix + "home"
	CopiesLabel       = SettingPrefix + "copies"
	CopyEveryLabel    = CopiesLabel + ".every"
	CopyLimitLabel    = CopiesLabel + ".limit"
	FailoverLabel     = CopiesLabel + ".failover"
	PauseLabel        = SettingPrefix + "pause"
	BackupLabel       = SettingPrefix + "backup"
	BeforeBackupLabel = SettingPrefix + "backup.before"
	AfterBackupLabel  = SettingPrefix + "backup.after"
	ShrinkLabel       = SettingPrefix + "may-shrink"
	TrashLabel        = SettingPrefix + "trash"
	// VolumeOverlapLabel allows an old task and its replacement to write to the volume at the same time.
	VolumeOverlapLabel = SettingPrefix + "overlap"
)

// VolumeHomesLabel is the cluster label that controls whether volumes get a home node (primary) by default;
// see Cluster.VolumeHomes.
const VolumeHomesLabel = SettingPrefix + "volume-homes"

// AssignsVolumeHomes reports whether volumes in this cluster get a home node (primary) by default.
func (c *Cluster) AssignsVolumeHomes() bool {
	if on, err := parse.Bool(c.Spec.Labels[VolumeHomesLabel]); err == nil {
		return on
	}
	return c.VolumeHomes
}

const (
	// MaxCopies is the maximum number of nodes that hold a volume's data, including the home node (primary).
	MaxCopies = 5
	// DefaultCopyEvery is the default interval of volume replication. It is the most work that a failover can lose.
	DefaultCopyEvery = 5 * time.Minute
	// DefaultFailover is the default time that a volume's home node must be down before a failover. It is
	// longer than a reboot, because waiting for a reboot loses no data.
	DefaultFailover = 10 * time.Minute
)

// VolumeSettings holds the settings that are parsed from a volume's labels.
type VolumeSettings struct {
	// Home is set if the labels request a home node (primary) for the volume. NoHome is set if the labels
	// disable the home node.
	Home, NoHome bool
	Copies       int // the number of nodes that hold the data, including the home node (primary)
	CopyEvery    time.Duration
	CopyLimit    uint64 // the bandwidth limit for replication, in bytes per second; 0 means no limit
	// Failover is how long the volume's home node must be down before a volume replica is promoted
	// automatically. It does not apply if Manual is set.
	Failover time.Duration
	Manual   bool
	// NoPause keeps containers running while replication or a backup reads the volume's last changes.
	NoPause bool
	// Overlap lets a task start while the task that it replaces is still writing to the volume.
	Overlap bool
	// NoBackup leaves the volume out of full backups.
	NoBackup bool
	// Before and After are shell commands that run inside a task before and after a backup.
	Before, After string
	// MayShrink is true if no earlier replica or backup is kept when the volume becomes empty or much smaller.
	MayShrink bool
	// Trash is how long nodes keep the volume's data in the trash after shoal no longer needs it.
	Trash time.Duration
	// NoPoints leaves the volume out of the restore points of its stack.
	NoPoints bool
	// HA is set for a highly available volume; see HALabel.
	HA bool
}

// VolumeSettingLabels returns the names of the volume labels that shoal interprets.
func VolumeSettingLabels() []string {
	return []string{
		HomeLabel, HALabel, CopiesLabel, CopyEveryLabel, CopyLimitLabel, FailoverLabel, PauseLabel,
		BackupLabel, BeforeBackupLabel, AfterBackupLabel, VolumeOverlapLabel, ShrinkLabel, TrashLabel, RestorePointsLabel,
	}
}

// IsAdoptedVolumeLabel reports whether only the leader reads a label of a named volume, so that running tasks need not
// be replaced when it changes. Nodes read the others from the task's spec, for leases and backup commands, and a mount
// that opts out of the home node uses other data.
func IsAdoptedVolumeLabel(label, value string) bool {
	switch label {
	case HALabel, BeforeBackupLabel, AfterBackupLabel:
		return false
	case HomeLabel:
		return parse.IsTrue(strings.TrimSpace(value))
	}
	return strings.HasPrefix(label, SettingPrefix)
}

// ReadVolumeSettings parses the labels of a volume. If a label is invalid, it returns the first error, but
// still applies all other labels.
func ReadVolumeSettings(labels map[string]string) (VolumeSettings, error) {
	s, problems := readVolumeSettings(labels)
	if len(problems) > 0 {
		return s, problems[0]
	}
	return s, nil
}

// VolumeLabelProblems returns an error for each label under SettingPrefix that has no effect on a volume: it is
// unknown, has an invalid value, or contradicts another label.
func VolumeLabelProblems(labels map[string]string) []error {
	_, problems := readVolumeSettings(labels)
	return problems
}

func readVolumeSettings(labels map[string]string) (s VolumeSettings, problems []error) {
	s = VolumeSettings{Copies: 1, CopyEvery: DefaultCopyEvery, Failover: DefaultFailover, Trash: DefaultTrashTime}
	for _, label := range slices.Sorted(maps.Keys(labels)) {
		if !strings.HasPrefix(label, SettingPrefix) {
			continue
		}
		if err := s.read(label, strings.TrimSpace(labels[label])); err != nil {
			problems = append(problems, fmt.Errorf("label %s=%s: %w", label, labels[label], err))
		}
	}
	if s.HA {
		problems = append(problems, s.haConflicts(labels)...)
		s.applyHA(labels)
	}
	if s.NoHome && s.Home {
		problems = append(problems, fmt.Errorf("label %s=false: volume replicas and backups require a home node: "+
			"remove this label, or remove the labels for replicas and backups", HomeLabel))
	}
	return s, problems
}

func (s *VolumeSettings) read(label, value string) (err error) {
	switch label {
	case HomeLabel, PauseLabel:
		on, err := parse.Bool(value)
		if err != nil {
			return errors.New("must be true or false")
		}
		if label == PauseLabel {
			s.NoPause = !on
		} else {
			s.Home, s.NoHome = s.Home || on, !on
		}
		return nil
	case VolumeOverlapLabel:
		s.Overlap, err = parse.Bool(value)
		if err != nil {
			return errors.New("must be true or false")
		}
		return nil // Unlike most other volume labels, this label does not imply that the volume needs a home node.
	case CopiesLabel:
		n, err := strconv.Atoi(value)
		if err != nil || n < 1 || n > MaxCopies {
			return fmt.Errorf("must be a number from 1 to %d: the number of nodes that hold the volume's data, including its home node", MaxCopies)
		}
		s.Copies = n
	case CopyEveryLabel:
		d, err := parse.Duration(value)
		if err != nil || d < time.Second {
			return errors.New("must be a duration of 1s or more, such as 5m")
		}
		s.CopyEvery = d
	case CopyLimitLabel:
		limit, err := ParseBandwidth(value)
		if err != nil {
			return err
		}
		s.CopyLimit = limit
	case FailoverLabel:
		d, err := parse.Duration(value)
		s.Manual = value == "manual"
		if !s.Manual && (err != nil || d < 0) {
			return errors.New("must be a duration such as 10m, or manual")
		}
		s.Failover = d
	case HALabel:
		s.HA, err = parse.Bool(value)
		if err != nil {
			return errors.New("must be true or false")
		}
		return nil
	case ShrinkLabel:
		if s.MayShrink, err = parse.Bool(value); err != nil {
			return errors.New("must be true or false")
		}
		return nil
	case BackupLabel:
		on, err := parse.Bool(value)
		if err != nil {
			return errors.New("must be true or false")
		}
		s.NoBackup = !on
		return nil
	case RestorePointsLabel:
		if value != string(PointsNever) {
			return errors.New("must be never on a volume: put other values under the labels of a service")
		}
		s.NoPoints = true
		return nil
	case TrashLabel:
		d, err := parseTrashTime(value)
		if err == nil {
			s.Trash = d
		}
		return err
	case BeforeBackupLabel:
		s.Before = value
	case AfterBackupLabel:
		s.After = value
	default:
		if slices.ContainsFunc(KnownSettings, func(k Setting) bool { return k.Label == label }) {
			return errors.New("this label is a setting of a service, not of a volume: put it under deploy.labels, or in --label")
		}
		if near := nearest.Word(label, VolumeSettingLabels()); near != "" {
			return errors.New("no such volume setting; did you mean " + near + "?")
		}
		return errors.New("no such volume setting; the valid settings are " + strings.Join(VolumeSettingLabels(), ", "))
	}
	s.Home = true
	return nil
}

package api

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"shoal/internal/nearest"
)

// Labels of a volume that are settings.
const (
	HomeLabel         = SettingPrefix + "home"
	CopiesLabel       = SettingPrefix + "copies"
	CopyEveryLabel    = CopiesLabel + ".every"
	CopyLimitLabel    = CopiesLabel + ".limit"
	FailoverLabel     = CopiesLabel + ".failover"
	PauseLabel        = SettingPrefix + "pause"
	BeforeBackupLabel = SettingPrefix + "backup.before"
	AfterBackupLabel  = SettingPrefix + "backup.after"
	ShrinkLabel       = SettingPrefix + "may-shrink"
	TrashLabel        = SettingPrefix + "trash"
	// VolumeOverlapLabel allows an old and a new task to write the volume at the same time.
	VolumeOverlapLabel = SettingPrefix + "overlap"
)

// VolumeHomesLabel is the label of the cluster that says whether volumes get a home without asking for
// it; see Cluster.VolumeHomes.
const VolumeHomesLabel = SettingPrefix + "volume-homes"

// GivesHomes reports whether volumes get a home without asking for it.
func (c *Cluster) GivesHomes() bool {
	if on, err := strconv.ParseBool(c.Spec.Labels[VolumeHomesLabel]); err == nil {
		return on
	}
	return c.VolumeHomes
}

const (
	// MaxCopies bounds the nodes that have a volume's data, its home included.
	MaxCopies = 5
	// DefaultCopyEvery is how much work a failover loses at most.
	DefaultCopyEvery = 5 * time.Minute
	// DefaultFailover is longer than a reboot, after which nothing would be lost.
	DefaultFailover = 10 * time.Minute
)

// VolumeSettings are what the labels of a volume ask for.
type VolumeSettings struct {
	// Home is set if the volume asks for one, and NoHome if it refuses one.
	Home, NoHome bool
	Copies       int // its home included
	CopyEvery    time.Duration
	CopyLimit    uint64 // bytes per second; 0 is no limit
	// Failover is how long its home must be lost until a copy takes its place, unless that is Manual.
	Failover time.Duration
	Manual   bool
	// NoPause lets containers go on while a copy or a backup reads the last changes.
	NoPause bool
	// Overlap lets a task start while the task that it replaces still writes the volume.
	Overlap bool
	// Before and After are shell commands that run in a task around a backup.
	Before, After string
	// MayShrink allows the volume to become empty or far smaller without a confirmation, like a queue or a cache.
	MayShrink bool
	// Trash is how long nodes keep data of the volume that shoal no longer needs.
	Trash time.Duration
}

func volumeLabels() []string {
	return []string{
		HomeLabel, CopiesLabel, CopyEveryLabel, CopyLimitLabel, FailoverLabel, PauseLabel,
		BeforeBackupLabel, AfterBackupLabel, VolumeOverlapLabel, ShrinkLabel, TrashLabel,
	}
}

// ReadVolumeSettings reads the labels of a volume. With an error, the others have been read all the same.
func ReadVolumeSettings(labels map[string]string) (s VolumeSettings, first error) {
	s = VolumeSettings{Copies: 1, CopyEvery: DefaultCopyEvery, Failover: DefaultFailover, Trash: DefaultTrashTime}
	for _, label := range slices.Sorted(maps.Keys(labels)) {
		if !strings.HasPrefix(label, SettingPrefix) {
			continue
		}
		if err := s.read(label, strings.TrimSpace(labels[label])); err != nil && first == nil {
			first = fmt.Errorf("label %s=%s: %w", label, labels[label], err)
		}
	}
	if s.NoHome && s.Home && first == nil {
		first = fmt.Errorf("label %s=false: copies and backups need a home: remove it, or their labels", HomeLabel)
	}
	return s, first
}

func (s *VolumeSettings) read(label, value string) (err error) {
	switch label {
	case HomeLabel, PauseLabel:
		on, err := strconv.ParseBool(value)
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
		s.Overlap, err = strconv.ParseBool(value)
		if err != nil {
			return errors.New("must be true or false")
		}
		return nil // it does not ask for a home
	case CopiesLabel:
		n, err := strconv.Atoi(value)
		if err != nil || n < 1 || n > MaxCopies {
			return fmt.Errorf("must be a number from 1 to %d: how many nodes have the data, its home included", MaxCopies)
		}
		s.Copies = n
	case CopyEveryLabel:
		d, err := time.ParseDuration(value)
		if err != nil || d < time.Second {
			return errors.New("must be a duration of 1s or more, such as 5m")
		}
		s.CopyEvery = d
	case CopyLimitLabel:
		s.CopyLimit, err = ParseBandwidth(value)
	case FailoverLabel:
		d, err := time.ParseDuration(value)
		if s.Manual = value == "manual"; !s.Manual && (err != nil || d < 0) {
			return errors.New("must be a duration such as 10m, or manual")
		}
		s.Failover = d
	case ShrinkLabel:
		if s.MayShrink, err = strconv.ParseBool(value); err != nil {
			return errors.New("must be true or false")
		}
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
			return errors.New("that is a setting of a service: put it under deploy.labels, or in --label")
		}
		if near := nearest.Word(label, volumeLabels()); near != "" {
			return errors.New("no such setting of a volume; the nearest is " + near)
		}
		return errors.New("no such setting of a volume; there are " + strings.Join(volumeLabels(), ", "))
	}
	s.Home = true
	return err
}

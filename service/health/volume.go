package health

import (
	"cmp"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// OfVolume returns the condition of a volume, including its replicas and backups.
func OfVolume(s api.VolumeStatus, now time.Time) api.Condition {
	overdue := slices.ContainsFunc(s.Backups, func(b api.BackupStatus) bool { return b.Overdue(now) })
	busy := s.Operation != nil || s.State == string(api.VolumeLocating) || s.State == string(api.VolumeRemoving)
	switch {
	case !VolumeAvailable(s):
		return api.Failing
	case busy && s.Problem == "":
		return api.Updating
	case overdue || len(VolumeProblems(s)) > 0 || s.Node != "" && UsableCopies(s) < s.WantedCopies:
		return api.Warned
	}
	return api.Healthy
}

// VolumeAvailable reports whether tasks can use the data on a volume's home node.
func VolumeAvailable(s api.VolumeStatus) bool {
	unavailable := []string{"down", api.VolumeStateMissing, api.VolumeStateConflict, api.VolumeStateHung, api.VolumeStateAwaited}
	return !slices.Contains(unavailable, s.State)
}

// UsableCopies counts the complete volume replicas and the volume itself, as far as they are available.
func UsableCopies(s api.VolumeStatus) (n int) {
	if s.State != "down" && s.State != api.VolumeStateMissing {
		n++
	}
	for _, c := range s.Copies {
		if !c.At.IsZero() && !c.Down {
			n++
		}
	}
	return n
}

// VolumeProblems returns what is wrong with a volume, its replicas and its backups.
func VolumeProblems(s api.VolumeStatus) (out []string) {
	if s.Problem != "" {
		out = append(out, s.Problem)
	}
	for _, c := range s.Copies {
		if c.Problem != "" {
			out = append(out, "the last replication to "+c.Node+" failed: "+c.Problem)
		}
		if c.Warning != "" {
			out = append(out, "the volume replica on "+c.Node+" is not complete: "+c.Warning)
		}
	}
	if lag := LagProblem(s); lag != "" {
		out = append(out, lag)
	}
	for _, b := range s.Backups {
		switch {
		case b.Problem == "" && b.Warning != "":
			out = append(out, "the last backup to "+b.Target+" had a warning: "+b.Warning)
		case b.Problem == "":
		case len(s.Backups) > 1:
			out = append(out, "the last backup to "+b.Target+" failed: "+b.Problem)
		default:
			out = append(out, "the last backup failed: "+b.Problem)
		}
	}
	return slices.Concat(out, PruneProblems(s), s.Warnings)
}

// DescribeLag formats the lag of a complete replica of a highly available volume.
func DescribeLag(lag time.Duration) string {
	if lag == 0 {
		return "in sync"
	}
	const precision = 100 * time.Millisecond
	return max(lag.Round(precision), precision).String() + " behind"
}

// LagProblem describes a replica of a highly available volume that is too far behind. It returns "" if there is none, or
// if a node that is down or has lost the data explains the lag.
func LagProblem(s api.VolumeStatus) string {
	for _, c := range s.Copies {
		if c.Lag <= api.HALagLimit || c.Down || !VolumeAvailable(s) {
			continue
		}
		text := "the volume replica on " + c.Node + " is " + c.Lag.Round(time.Second).String() + " behind"
		if why := cmp.Or(c.Problem, c.Slow); why != "" {
			text += ": " + why
		}
		return text
	}
	return ""
}

// PruneProblems returns, for each backup target whose old backups are not being removed, the reason and the remedy.
func PruneProblems(s api.VolumeStatus) (out []string) {
	for _, b := range s.BackupsInUse(time.Now()) {
		if why, remedy := s.NotPruned(b); why != "" {
			out = append(out, "old backups are not removed from "+b.Target+": "+why+"; "+remedy)
		}
	}
	return out
}

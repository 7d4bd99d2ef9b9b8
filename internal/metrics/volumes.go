package metrics

import (
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

func (s sink) volume(v api.VolumeStatus, targets []*api.FullBackupTarget) {
	if v.Node == "" {
		return
	}
	gauge := func(name, help string, value float64, labels ...string) {
		s.gauge(name, help, value, append([]string{"volume", v.Name}, labels...)...)
	}
	// The label is not called "node", because service discovery uses that name for the node that is scraped.
	gauge("shoal_volume_info", "The stack, home node and state of a volume.", 1, "stack", v.Stack, "home", v.Node, "state", v.State)
	gauge("shoal_volume_available", "Whether tasks can use the data on the volume's home node.", flag(health.VolumeAvailable(v)))
	if v.Bytes != nil {
		gauge("shoal_volume_size_bytes", "Size of a volume at its last replication or backup.", float64(*v.Bytes))
	}
	gauge("shoal_volume_copies", "Reachable nodes that have a volume's data.", float64(health.UsableCopies(v)))
	gauge("shoal_volume_copies_desired", "Nodes that should have a volume's data.", float64(v.WantedCopies))
	for _, c := range v.Copies {
		gauge("shoal_volume_replica_timestamp_seconds", "Time of the data in a volume replica.", unixSeconds(c.At), "replica", c.Node)
		if v.HA && !c.At.IsZero() {
			gauge("shoal_volume_replica_lag_seconds", "Span of writes that a failover of a highly available volume may lose.",
				c.Lag.Seconds(), "replica", c.Node)
		}
	}
	now := time.Now()
	for _, t := range targets {
		if until, _ := health.StoredUntil(t, &v, now); t.Continuous != nil && !until.IsZero() {
			gauge("shoal_volume_backup_lag_seconds", "Span of writes that a restore from a continuous backup may lose.",
				now.Sub(until).Seconds(), "target", t.Plan.Target.URL)
		}
	}
	for _, b := range backupsOf(v, targets, now) {
		gauge("shoal_volume_backup_timestamp_seconds", "Time of a volume's last backup.", unixSeconds(b.At), "target", b.Target)
		if b.Every > 0 {
			gauge("shoal_volume_backup_interval_seconds", "Time between scheduled backups.", b.Every.Seconds(), "target", b.Target)
			gauge("shoal_volume_backup_failed", "Whether the last scheduled backup failed.", flag(b.Problem != ""), "target", b.Target)
		}
	}
}

// unixSeconds returns 0 for the zero time, so that a rule about the age of data also fires if there is no data.
func unixSeconds(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.Unix())
}

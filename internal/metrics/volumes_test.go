package metrics

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func someVolumes() []api.VolumeStatus {
	at := time.Unix(1000, 0)
	return []api.VolumeStatus{
		{
			Name: "db", Stack: "shop", Node: "a", State: "ready", Bytes: new(uint64(42)), WantedCopies: 3, HA: true,
			Copies:  []api.CopyStatus{{Node: "b", At: at, Lag: 2 * time.Second}, {Node: "c"}},
			Backups: []api.BackupStatus{{Target: "s3://b", At: at, Every: time.Hour, Problem: "denied"}, {Target: "/once", At: at}},
		},
		{Name: "lost", Node: "d", State: "down", WantedCopies: 1},
		{Name: "nfs", State: "shared"},
	}
}

func TestVolumes(t *testing.T) {
	text, _ := scrape(t, all, "")
	for _, want := range []string{
		`info{home="a",stack="shop",state="ready",volume="db"} 1`,
		`available{volume="db"} 1`,
		`available{volume="lost"} 0`,
		`size_bytes{volume="db"} 42`,
		`copies{volume="db"} 2`,
		`copies{volume="lost"} 0`,
		`copies_desired{volume="db"} 3`,
		`replica_timestamp_seconds{replica="b",volume="db"} 1000`,
		`replica_timestamp_seconds{replica="c",volume="db"} 0`,
		`replica_lag_seconds{replica="b",volume="db"} 2`,
		`backup_timestamp_seconds{target="/once",volume="db"} 1000`,
		`backup_interval_seconds{target="s3://b",volume="db"} 3600`,
		`backup_failed{target="s3://b",volume="db"} 1`,
	} {
		if !strings.Contains(text, "\nshoal_volume_"+want+"\n") {
			t.Errorf("shoal_volume_%s is missing", want)
		}
	}
	for _, unknown := range []string{`volume="nfs"`, `size_bytes{volume="lost"}`, `interval_seconds{target="/once"`} {
		if strings.Contains(text, unknown) {
			t.Errorf("%s is reported", unknown)
		}
	}
}

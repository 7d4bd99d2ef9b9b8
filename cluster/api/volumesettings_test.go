package api

import (
	"strings"
	"testing"
	"time"
)

func TestReadVolumeSettings(t *testing.T) {
	for labels, change := range map[string]func(*VolumeSettings){
		"other=1":                                      func(*VolumeSettings) {},
		"shoal.home=true":                              func(s *VolumeSettings) { s.Home = true },
		"shoal.home=false":                             func(s *VolumeSettings) { s.NoHome = true },
		"shoal.may-shrink=true":                        func(s *VolumeSettings) { s.MayShrink = true },
		"shoal.trash=2d":                               func(s *VolumeSettings) { s.Trash = 48 * time.Hour },
		"shoal.trash=0":                                func(s *VolumeSettings) { s.Trash = 0 },
		"shoal.pause=false":                            func(s *VolumeSettings) { s.NoPause = true },
		"shoal.copies= 5 ":                             func(s *VolumeSettings) { s.Home, s.Copies = true, 5 },
		"shoal.copies.every=1s":                        func(s *VolumeSettings) { s.Home, s.CopyEvery = true, time.Second },
		"shoal.copies.limit=2MB/s":                     func(s *VolumeSettings) { s.Home, s.CopyLimit = true, 2<<20 },
		"shoal.copies.failover=0s":                     func(s *VolumeSettings) { s.Home, s.Failover = true, 0 },
		"shoal.copies.failover=manual":                 func(s *VolumeSettings) { s.Home, s.Failover, s.Manual = true, 0, true },
		"shoal.backup.before=a b,shoal.backup.after=c": func(s *VolumeSettings) { s.Home, s.Before, s.After = true, "a b", "c" },
	} {
		want := VolumeSettings{Copies: 1, CopyEvery: DefaultCopyEvery, Failover: DefaultFailover, Trash: DefaultTrashTime}
		change(&want)
		if got, err := ReadVolumeSettings(volumeLabelMap(labels)); err != nil || got != want {
			t.Errorf("%s: %+v, %v; want %+v", labels, got, err, want)
		}
	}
}

func TestBadVolumeSettings(t *testing.T) {
	for labels, want := range map[string]string{
		"shoal.home=maybe":                "label shoal.home=maybe: must be true or false",
		"shoal.trash=week":                "label shoal.trash=week: must be a duration such as 7d",
		"shoal.pause=":                    "must be true or false",
		"shoal.copies=0":                  "from 1 to 5",
		"shoal.copies=6":                  "from 1 to 5",
		"shoal.copies.every=5":            "a duration of 1s or more",
		"shoal.copies.every=10ms":         "a duration of 1s or more",
		"shoal.copies.limit=fast":         "label shoal.copies.limit=fast: ",
		"shoal.copies.failover=-1s":       "or manual",
		"shoal.exclusive=true":            "a setting of a service",
		"shoal.copys=2":                   "did you mean shoal.copies",
		"shoal.something-unheard-of=1":    "the valid settings are shoal.home, ",
		"shoal.home=false,shoal.copies=2": "volume replicas and backups require a home node",
	} {
		got, err := ReadVolumeSettings(volumeLabelMap(labels))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", labels, err, want)
		}
		// Earlier releases stored such invalid labels, and the leader uses the parsed values, so these must
		// be safe defaults.
		if got.Copies < 1 || got.CopyEvery != DefaultCopyEvery || got.Failover != DefaultFailover {
			t.Errorf("%s: %+v", labels, got)
		}
	}
}

func volumeLabelMap(text string) map[string]string {
	labels := map[string]string{}
	for label := range strings.SplitSeq(text, ",") {
		name, value, _ := strings.Cut(label, "=")
		labels[name] = value
	}
	return labels
}

func TestHasPassword(t *testing.T) {
	for url, want := range map[string]bool{
		"/backups": false, "/a:b@c": false, "ssh://ann@host:22/dir": false, "s3://bucket/dir": false,
		"ssh://ann:secret@host/dir": true, "ann:secret@host:dir": true, "s3://key:se/cret@bucket": true,
	} {
		if got := HasPassword(url); got != want {
			t.Errorf("%s: %t", url, got)
		}
	}
}

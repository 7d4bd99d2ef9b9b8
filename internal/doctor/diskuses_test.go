package doctor

import (
	"slices"
	"strings"
	"testing"
)

func TestFullDiskNamesItsUses(t *testing.T) {
	for _, c := range []struct {
		sameDisk, incomplete bool
		want                 string
	}{
		{true, false, "Largest uses: volume db (60GiB), /data/logs (30GiB), other files on this disk (5GiB)"},
		{false, false, "Largest uses: volume db (60GiB), other files on this disk (35GiB)"},
		{false, false, "Largest uses in the data directory: /data/logs (30GiB)"},
		{true, true, `/data/logs (30GiB). Some sizes could not be measured in time: run "shoal doctor" again`},
	} {
		f := Facts{Disk: Disk{Free: 500 << 20, Total: 100 << 30}, Member: &Member{EngineDisk: engineDisk(95, 0, "")}}
		f.Uses = DiskUses{
			Data:     map[string]uint64{"/data/logs": 30 << 30},
			Engine:   map[string]uint64{"volume db": 60 << 30, "build cache": 0},
			SameDisk: c.sameDisk, Incomplete: c.incomplete,
		}
		found := Diagnose(f)
		if !f.IsShortOfSpace() || !slices.ContainsFunc(found, func(f Finding) bool { return f.Level == Warn && strings.HasSuffix(f.Text, c.want) }) {
			t.Errorf("no warning ends with %q: %v", c.want, found)
		}
	}
}

package api

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestParseLogLimits(t *testing.T) {
	got, err := ParseLogLimits(map[string]string{LogsKeepLabel: "2d", LogsSizeLabel: "5MB", LogsDiskLabel: "3%"})
	if err != nil || got != (LogLimits{Keep: 48 * time.Hour, Size: 5 << 20, Disk: 3}) {
		t.Errorf("got %+v, %v", got, err)
	}
	if got, err := ParseLogLimits(map[string]string{LogsKeepLabel: "0"}); err != nil || !got.Off {
		t.Errorf("got %+v, %v", got, err)
	}
	for _, label := range LogLimitLabels() {
		for _, value := range []string{"-1h", "100", "100%", "soon"} {
			if _, err := ParseLogLimits(map[string]string{label: value}); err == nil || !strings.Contains(err.Error(), value) {
				t.Errorf("%s=%s: %v", label, value, err)
			}
		}
	}
}

func TestLastLinesAreLimited(t *testing.T) {
	for size, want := range map[int]int{1: MaxLastLines, 1 << 20: 4} {
		got := LimitLastLines(append(slices.Repeat([]LogLine{{Text: strings.Repeat("x", size)}}, 100), LogLine{Text: "last"}))
		if len(got) != want || got[want-1].Text != "last" {
			t.Errorf("lines of %d bytes: %d are kept, want %d", size, len(got), want)
		}
	}
}

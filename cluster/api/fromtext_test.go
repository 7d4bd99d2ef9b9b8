package api

import (
	"reflect"
	"slices"
	"testing"
)

// TestTaskReasonFromText has texts as stored statuses have them. They must not change when shoal's messages do.
func TestTaskReasonFromText(t *testing.T) {
	for text, want := range map[string]Reason{
		"task: non-zero exit (1)":                                        {},
		"restart waits until 10:00:00 UTC":                               {Code: ReasonBackoff},
		"restart waits until 10:00:00 UTC after a failure: exit 1\nmore": {Code: ReasonBackoff, Failures: 1, Cause: "exit 1\nmore"},
		"restart 12 waits until 10:00:00 UTC after 12 failures in a row: No such image: x": {
			Code: ReasonBackoff, Failures: 12, Cause: "No such image: x", CauseCode: ReasonNoImage,
		},
		"no suitable node (insufficient memory on 2 nodes)":            {Code: ReasonNoSuitableNode},
		"no suitable node (volume data is on node n1: it is down)":     {Code: ReasonNoSuitableNode, Volume: true},
		"volume data is being moved":                                   {Code: ReasonUnschedulable, Volume: true},
		"volume data is gone from its home n1: it was removed":         {Code: ReasonVolumeMissing, Volume: true},
		"one writer: waits until task t0 has stopped writing volume v": {Code: ReasonWaitsForWriter},
		"exclusive: stopped because its node did not renew the lease":  {Code: ReasonLeaseExpired},
		"task: non-zero exit (137): OOM killed":                        {Code: ReasonOOMKilled},
		"starting container failed: no such file or directory":         {Code: ReasonStartFailed},
		"port 80/tcp is already in use on n1 by container web.1.t0":    {Code: ReasonPortInUse, Owner: "container web.1.t0"},
		"its node is down (shoal.stay)":                                {Code: ReasonStaysOnNode},
	} {
		if got := taskReasonFromText(text); !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, want %+v", text, got, want)
		}
	}
}

func TestNodeReasonFromText(t *testing.T) {
	for text, want := range map[string]Reason{
		"the node left the swarm":                     {Code: ReasonNodeLeft},
		"no heartbeat since 2026-01-01 10:00:00 UTC":  {Code: ReasonNoHeartbeat},
		"flapping: it failed often; networkless: why": {Warnings: []string{WarningFlapping, WarningNetworkless}},
	} {
		if got := nodeReasonFromText(text); !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, want %+v", text, got, want)
		}
	}
}

func TestErrorReasonFromText(t *testing.T) {
	const daemon = "Error response from daemon: "
	for text, want := range map[string]Reason{
		daemon + "rpc error: code = Unknown desc = update out of sequence":                                    {Code: ReasonOutOfSequence},
		daemon + "This node is not a swarm manager. Worker nodes can't be used":                               {Code: ReasonNotManager},
		daemon + "could not find the system's IP address":                                                     {Code: ReasonNoAdvertiseAddress},
		daemon + "network shop_default is in use by task shop_web.1.t1":                                       {Code: ReasonNetworkInUse, Kind: KindTask},
		daemon + "no service or task web":                                                                     NotFound(KindService, "web"),
		daemon + "quota shop not found":                                                                       NotFound(KindQuota, "shop"),
		"the manager refused the session: node n1 is not allowed to connect: it was removed from the cluster": {Code: ReasonNodeRemoved},
		"node n1 is not connected: try again":                                                                 {Code: ReasonNodeNotConnected, Name: "n1"},
		"volume data is in use by container shell":                                                            {Code: ReasonVolumeInUse, Name: "data"},
	} {
		if got := errorReasonFromText(text); !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, want %+v", text, got, want)
		}
	}
}

const imageVolumeText = "the image's VOLUME /data/db is not stored in data: its data is in an anonymous volume, and is lost when the task is replaced"

func TestWarningFromText(t *testing.T) {
	for _, want := range []Note{
		{Text: imageVolumeText + ". Volume replicas, backups and moves do not include it.", Code: ReasonImageVolume, Path: "/data/db", Name: "data"},
		{Text: "label x has no effect: remove it"},
	} {
		if got := warningFromText(want.Text); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestWarningsFromText(t *testing.T) {
	want := []Note{
		{Text: "started with earlier data: volume data is backup b1, INCOMPLETE: 2 files", Code: ReasonEarlierData},
		{Text: "no swap limit"},
		{Text: "newer project files are not used: a container has changed a.conf; some files conflict", Code: ReasonHiddenFiles},
		{Text: imageVolumeText, Code: ReasonImageVolume, Path: "/data/db", Name: "data"},
	}
	var task Task
	task.Status.Message = "started; warning: " + JoinNotes(want)
	if got := task.Warnings(); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

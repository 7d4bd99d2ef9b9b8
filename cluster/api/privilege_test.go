package api

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
)

func TestPrivileges(t *testing.T) {
	s := &swarm.ServiceSpec{}
	s.Labels = map[string]string{PrivilegedLabel: "true", GPUsLabel: "1", RuntimeLabel: "runsc", StoppedLabel: "perhaps"}
	s.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "host"}, {Target: "back"}}
	s.TaskTemplate.LogDriver = &swarm.Driver{Name: "gelf", Options: map[string]string{"gelf-address": "udp://127.0.0.1:1"}}
	s.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
		CapabilityAdd: []string{"cap_net_admin"},
		Privileges: &swarm.Privileges{
			Seccomp:        &swarm.SeccompOpts{Mode: swarm.SeccompModeUnconfined},
			AppArmor:       &swarm.AppArmorOpts{Mode: swarm.AppArmorModeDefault},
			SELinuxContext: &swarm.SELinuxContext{},
		},
		Mounts: []mount.Mount{
			{Type: mount.TypeBind, Source: "/var/run/../run/docker.sock"},
			{Type: mount.TypeVolume, Source: "data"},
			{Type: mount.TypeVolume, Source: "disk", VolumeOptions: &mount.VolumeOptions{DriverConfig: &mount.Driver{Options: map[string]string{"o": "bind", "device": "/"}}}},
			{Type: mount.TypeTmpfs},
			{Type: "of the future", Source: "/x"},
		},
	}
	var got []string
	for _, p := range PrivilegesOf(s) {
		got = append(got, p.String())
	}
	want := "privileged device runtime:runsc unconfined unconfined bind:/var/run/docker.sock volume-options bind:/x capability:NET_ADMIN host-network log-driver:gelf"
	if strings.Join(got, " ") != want {
		t.Errorf("got  %s\nwant %s", strings.Join(got, " "), want)
	}
	if got := PrivilegesOf(&swarm.ServiceSpec{}); got != nil {
		t.Errorf("an empty spec: %v", got)
	}
}

func TestLogDriverPrivileges(t *testing.T) {
	for option, refused := range map[[2]string]bool{
		{"syslog-address", "unixgram:///run/systemd/notify"}:         true,
		{"syslog-address", "unix:///var/run/docker.sock"}:            true,
		{"syslog-address", "tcp://127.0.0.1:2375"}:                   true,
		{"syslog-address", "tcp://[::ffff:127.0.0.1]:2375"}:          true,
		{"syslog-address", "udp://[::1]:514"}:                        true,
		{"syslog-address", "tcp://:514"}:                             true,
		{"syslog-address", "tcp://127.1:514"}:                        true,
		{"syslog-address", "tcp://0x7f000001:514"}:                   true,
		{"syslog-address", "tcp://LocalHost.:514"}:                   true,
		{"syslog-address", "tcp://ip6-localhost:514"}:                true,
		{"syslog-address", "tcp://localhost.localdomain:514"}:        true,
		{"syslog-address", " udp://0.0.0.0:514"}:                     true,
		{"splunk-url", "http://169.254.169.254/latest"}:              true,
		{"awslogs-credentials-endpoint", "/v2/credentials/one"}:      true,
		{"fluentd-address", "unix:///run/fluent.sock"}:               true,
		{"fluentd-address", "localhost:9999"}:                        true,
		{"fluentd-address", "localhost:24224"}:                       false,
		{"fluentd-address", "logs.example.com:24224"}:                false,
		{"syslog-address", "tcp+tls://logs.example.com:6514"}:        false,
		{"gelf-address", "udp://192.0.2.7:12201"}:                    false,
		{"gelf-address", "udp://graylog:12201"}:                      false,
		{"awslogs-endpoint", "https://logs.eu-west-1.amazonaws.com"}: false,
		{"awslogs-group", "/ecs/web"}:                                false,
		{"syslog-address", ""}:                                       false,
		{"max-size", "10m"}:                                          false,
	} {
		got := logDriverPrivileges(&swarm.Driver{Name: "some", Options: map[string]string{option[0]: option[1]}})
		if (len(got) > 0) != refused || refused && got[0].String() != "log-driver:some" {
			t.Errorf("%s: %v", option, got)
		}
	}
	if got := logDriverPrivileges(nil); got != nil {
		t.Error(got)
	}
}

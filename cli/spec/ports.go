package spec

import (
	"encoding/csv"
	"fmt"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-connections/nat"

	"github.com/shoal-cluster/shoal/service/compose"
)

// fields splits the long syntax of a flag ("a=b,c=d") as CSV, so that quoted values may contain commas.
func fields(value string) ([]string, error) {
	return csv.NewReader(strings.NewReader(value)).Read()
}

// ParsePorts parses --publish: 8080:80/tcp, ranges, or published=8080,target=80,protocol=tcp,mode=host.
func ParsePorts(value string) ([]swarm.PortConfig, error) {
	parts, err := fields(value)
	if err != nil {
		return nil, err
	}
	if strings.Contains(value, "=") {
		port, err := parseLongPort(parts)
		return []swarm.PortConfig{port}, err
	}
	return parseShortPorts(value)
}

func parseLongPort(parts []string) (swarm.PortConfig, error) {
	port := swarm.PortConfig{Protocol: swarm.PortConfigProtocolTCP, PublishMode: swarm.PortConfigPublishModeIngress}
	for _, field := range parts {
		key, val, ok := strings.Cut(field, "=")
		if !ok || key == "" {
			return port, fmt.Errorf("invalid field: %s", field)
		}
		switch strings.ToLower(key) {
		case "protocol":
			switch p := swarm.PortConfigProtocol(strings.ToLower(val)); p {
			case swarm.PortConfigProtocolTCP, swarm.PortConfigProtocolUDP, swarm.PortConfigProtocolSCTP:
				port.Protocol = p
			default:
				return port, fmt.Errorf("invalid protocol value '%s': must be tcp, udp or sctp", val)
			}
		case "mode":
			switch m := swarm.PortConfigPublishMode(strings.ToLower(val)); m {
			case swarm.PortConfigPublishModeIngress, swarm.PortConfigPublishModeHost:
				port.PublishMode = m
			default:
				return port, fmt.Errorf("invalid publish mode value (%s): must be either 'ingress' or 'host'", val)
			}
		case "target":
			n, err := strconv.ParseUint(val, 10, 16)
			if err != nil {
				return port, fmt.Errorf("invalid target port (%s): value must be an integer from 1 to 65535", val)
			}
			port.TargetPort = uint32(n)
		case "published":
			n, err := strconv.ParseUint(val, 10, 16)
			if err != nil {
				return port, fmt.Errorf("invalid published port (%s): value must be an integer up to 65535, or 0 to choose a port automatically", val)
			}
			port.PublishedPort = uint32(n)
		default:
			return port, fmt.Errorf("invalid field key: %s: must be target, published, protocol or mode", key)
		}
	}
	if port.TargetPort == 0 {
		return port, fmt.Errorf("missing mandatory field '%s'", "target")
	}
	return port, nil
}

func parseShortPorts(value string) ([]swarm.PortConfig, error) {
	mappings, err := nat.ParsePortSpec(value)
	if err != nil {
		return nil, compose.PortError(err)
	}
	ports := make([]swarm.PortConfig, 0, len(mappings))
	for _, m := range mappings {
		// A service spec has no field for the host IP address of a published port.
		if ip := m.Binding.HostIP; ip != "" && ip != "0.0.0.0" {
			return nil, fmt.Errorf("hostip is not supported: publish the port without an IP address, and add --label shoal.host-ip=%s", ip)
		}
		start, end, err := publishedRange(m.Binding.HostPort)
		if err != nil {
			return nil, fmt.Errorf("invalid hostport binding (%s) for port (%s)", m.Binding.HostPort, m.Port.Port())
		}
		for published := start; published <= end; published++ {
			ports = append(ports, swarm.PortConfig{
				Protocol:      swarm.PortConfigProtocol(strings.ToLower(m.Port.Proto())),
				TargetPort:    uint32(m.Port.Int()),
				PublishedPort: uint32(published),
				PublishMode:   swarm.PortConfigPublishModeIngress,
			})
		}
	}
	return ports, nil
}

func publishedRange(hostPort string) (start, end int, err error) {
	if hostPort == "" {
		return 0, 0, nil
	}
	return nat.ParsePortRangeToInt(hostPort)
}

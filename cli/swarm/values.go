package swarm

import (
	"encoding/csv"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// subnet parses --default-addr-pool: comma-separated subnets.
func subnet(value string) ([]string, error) {
	var pools []string
	for _, part := range strings.Split(value, ",") {
		_, network, err := net.ParseCIDR(strings.TrimSpace(part))
		if err != nil {
			return nil, err
		}
		pools = append(pools, network.String())
	}
	return pools, nil
}

// externalCAFlag returns the --external-ca flag, which is hidden because the cluster rejects external CAs.
// The flag exists so that scripts written for Docker get the cluster's error instead of an unknown flag
// error.
func externalCAFlag() *flags.Flag {
	return flags.Many("external-ca", "", "external-ca", "Specifications of one or more certificate signing endpoints", externalCA).Hide()
}

// externalCA parses --external-ca: protocol=cfssl,url=https://...,cacert=FILE.
func externalCA(value string) (*swarm.ExternalCA, error) {
	parts, err := csv.NewReader(strings.NewReader(value)).Read()
	if err != nil {
		return nil, err
	}
	ca := &swarm.ExternalCA{Options: map[string]string{}}
	protocol := false
	for _, field := range parts {
		key, val, ok := strings.Cut(field, "=")
		if !ok {
			return nil, fmt.Errorf("invalid field '%s' must be a key=value pair", field)
		}
		switch strings.ToLower(key) {
		case "protocol":
			protocol = true
			ca.Protocol = swarm.ExternalCAProtocol(strings.ToLower(val))
			if ca.Protocol != swarm.ExternalCAProtocolCFSSL {
				return nil, fmt.Errorf("unrecognized external CA protocol %s", val)
			}
		case "url":
			ca.URL = val
		case "cacert":
			cert, err := command.ReadText(val)
			if err != nil {
				return nil, fmt.Errorf("unable to read CA cert for external CA: %w", err)
			}
			if block, _ := pem.Decode(cert); block == nil {
				return nil, errors.New("CA cert for external CA must be in PEM format")
			}
			ca.CACert = string(cert)
		default:
			ca.Options[key] = val
		}
	}
	if !protocol {
		return nil, errors.New("the external-ca option needs a protocol= parameter")
	}
	if ca.URL == "" {
		return nil, errors.New("the external-ca option needs a url= parameter")
	}
	return ca, nil
}

// imageGC parses --image-gc: a percentage or off.
func imageGC(value string) (string, error) {
	if value == "off" {
		return "", nil
	}
	if value == "" {
		return "", errors.New(`must be a percentage such as 80%, or off`)
	}
	_, err := api.ParseImageGC(value)
	return value, err
}

// imageLimit parses --image-limit; 0 is no limit.
func imageLimit(value string) (string, error) {
	if value == "0" {
		return "", nil
	}
	_, err := api.ParseBandwidth(value)
	return value, err
}

// suggestAddress adds a hint about --advertise-addr to the error if the server could not choose an IP address
// to advertise.
func suggestAddress(err error) error {
	if api.ReasonOf(err).Code == api.ReasonNoAdvertiseAddress {
		return fmt.Errorf("%w - specify one with --advertise-addr", err)
	}
	return err
}

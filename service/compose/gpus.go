package compose

import (
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"
)

// A service spec has no field for GPUs, so the entries of gpus and of deploy.resources.reservations.devices
// are converted to a service label that requests GPUs.

// driverCapabilities lists the NVIDIA driver capabilities that a container can request. Container engines
// pass them to the driver in an environment variable.
var driverCapabilities = []string{"compat32", "compute", "display", "graphics", "utility", "video"}

const driverVariable = "NVIDIA_DRIVER_CAPABILITIES"

// requests returns the GPU requests of a service.
func requests(s types.ServiceConfig) []types.DeviceRequest {
	list := s.Gpus
	if s.Deploy != nil && s.Deploy.Resources.Reservations != nil {
		list = slices.Concat(list, s.Deploy.Resources.Reservations.Devices)
	}
	return list
}

// gpus returns the value of the GPU label for a service: the number of requested GPUs, "all", or "" if the
// service requests no GPUs.
func gpus(s types.ServiceConfig) string {
	sum := 0
	for _, r := range requests(s) {
		if r.Count <= 0 { // The count is "all" or was omitted.
			return "all"
		}
		sum += int(r.Count)
	}
	if sum == 0 {
		return ""
	}
	return strconv.Itoa(sum)
}

// requestedDriverCapabilities returns the NVIDIA driver capabilities that a service requests, formatted as the value of
// NVIDIA_DRIVER_CAPABILITIES.
func requestedDriverCapabilities(s types.ServiceConfig) string {
	var parts []string
	for _, r := range requests(s) {
		for _, capability := range r.Capabilities {
			if slices.Contains(driverCapabilities, capability) && !slices.Contains(parts, capability) {
				parts = append(parts, capability)
			}
		}
	}
	return strings.Join(parts, ",")
}

// gpuRequests holds the path patterns of the Compose fields that list GPU requests.
var gpuRequests = []string{"services.*.gpus[]", "services.*.deploy.resources.reservations.devices[]"}

// gpu rejects values in a GPU request that the service's GPU label cannot express.
func (c *checker) gpu(s *source, n *yaml.Node, path, field string) {
	switch n = follow(n); field {
	case "count":
		if text := c.text(n.Value); text == "0" || strings.HasPrefix(text, "-") {
			c.addValueFinding(s, n, path, Refused, "%s is not a valid number of GPUs: use a positive number or all, or remove the entry", text)
		}
	case "driver":
		if text := c.text(n.Value); text != "" && text != "nvidia" {
			c.addValueFinding(s, n, path, Refused, "GPU driver %q is not supported: use nvidia, or omit the driver", text)
		}
	case "capabilities":
		for _, entry := range n.Content {
			if text := c.text(follow(entry).Value); text != "gpu" && text != "nvidia" && !slices.Contains(driverCapabilities, text) {
				c.addValueFinding(
					s,
					entry,
					path,
					Refused,
					"GPU capability %q is not supported: the supported capabilities are gpu, %s",
					text,
					strings.Join(driverCapabilities, ", "),
				)
			}
		}
	}
}

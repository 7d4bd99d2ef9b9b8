package api

import "strconv"

// APIPortLabel is the cluster label with the TCP port on which managers serve the API over the network. A daemon that
// was started with --api-addr ignores it.
const APIPortLabel = SettingPrefix + "api-port"

// APIPort returns the value of APIPortLabel, or 0 if the port is closed. The cluster may be nil.
func (c *Cluster) APIPort() uint16 {
	if c == nil {
		return 0
	}
	port, err := strconv.ParseUint(c.Spec.Labels[APIPortLabel], 10, 16)
	if err != nil {
		return 0
	}
	return uint16(port)
}

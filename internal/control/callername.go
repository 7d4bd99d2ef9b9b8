package control

// CallerName returns the caller without their address, which only the audit log shows.
func (c *Control) CallerName() string {
	who := c.caller
	who.From = ""
	return who.String()
}

// Package floating configures on this host the floating IPs that the managers assign to it. A floating IP
// moves to another node when its node fails. DESIGN.md explains why two nodes never hold the same floating IP
// at the same time.
package floating

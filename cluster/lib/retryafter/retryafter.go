// Package retryafter reads the Retry-After header of HTTP responses.
package retryafter

import (
	"net/http"
	"strconv"
	"time"
)

// Delay returns how long a response asks its client to wait, or 0 if the header is missing or invalid.
// A date is compared with the Date header if there is one, because the server's clock may differ from now.
func Delay(header http.Header, now time.Time) time.Duration {
	value := header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	until, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	if serverTime, err := http.ParseTime(header.Get("Date")); err == nil {
		now = serverTime
	}
	return max(until.Sub(now), 0)
}

package router

import (
	"math"
	"net/http"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/shoal-cluster/shoal/lb/route"
)

// maxLimited is the maximum number of clients that one rate limiter tracks.
const maxLimited = 1 << 16

// limiter enforces a route.RateLimit, with one token bucket per client.
type limiter struct {
	route.RateLimit
	each rate.Limit

	mu      sync.Mutex
	clients map[string]*rate.Limiter
}

func newLimiter(r route.RateLimit) *limiter {
	period := r.Period
	if period <= 0 {
		period = time.Second
	}
	return &limiter{RateLimit: r, each: rate.Limit(float64(r.Average) / period.Seconds()), clients: map[string]*rate.Limiter{}}
}

func (l *limiter) step(x *exchange) bool {
	if l.Average <= 0 {
		return false
	}
	delay, ok := l.take(x.limitKey(l.By), time.Now())
	switch {
	case !ok:
		x.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(min(delay, time.Hour).Seconds()))))
		x.refuse(http.StatusTooManyRequests, "Too many requests.")
		return true
	case delay > 0:
		select {
		case <-time.After(delay):
		case <-x.r.Context().Done():
			panic(http.ErrAbortHandler) // The client disconnected.
		}
	}
	return false
}

// limitKey returns the key that identifies a client for rate limiting. Unlike key, it treats all IPv6
// addresses in the same /64 as one client, because a client can choose freely among them.
func (x *exchange) limitKey(by route.ClientKey) string {
	if by == (route.ClientKey{}) {
		return x.client.site
	}
	key := x.key(by)
	if by.Header == "" {
		if a, err := netip.ParseAddr(key); err == nil {
			return siteOf(a.Unmap(), key)
		}
	}
	return key
}

// siteOf returns the /64 prefix of an IPv6 address. For any other address it returns the text argument unchanged.
func siteOf(a netip.Addr, text string) string {
	const bits = 64 // Every IPv6 site is assigned at least a /64.
	if !a.Is6() {
		return text
	}
	return netip.PrefixFrom(a, bits).Masked().String()
}

// take reserves a token for a client's request and returns how long the request must wait. It rejects the
// request if the wait would exceed half the average interval between two requests, or half a second. Shorter
// waits smooth out irregular arrival times.
func (l *limiter) take(client string, now time.Time) (delay time.Duration, ok bool) {
	most := min(time.Second/2, time.Duration(float64(time.Second)/float64(2*l.each)))
	next := l.of(client, now).ReserveN(now, 1)
	if delay = next.DelayFrom(now); next.OK() && delay <= most {
		return delay, true
	}
	next.CancelAt(now)
	return delay, false
}

func (l *limiter) of(client string, now time.Time) *rate.Limiter {
	l.mu.Lock()
	defer l.mu.Unlock()
	one := l.clients[client]
	if one == nil {
		if len(l.clients) >= maxLimited {
			l.evict(now)
		}
		one = rate.NewLimiter(l.each, int(max(l.Burst, 1)))
		l.clients[client] = one
	}
	return one
}

// evict frees space in the client map. It first removes clients whose token bucket is full, which has no
// effect on their limits. If that is not enough, it removes other clients too.
func (l *limiter) evict(now time.Time) {
	for k, one := range l.clients {
		if one.TokensAt(now) >= float64(one.Burst()) {
			delete(l.clients, k)
		}
	}
	for k := range l.clients {
		if len(l.clients) <= maxLimited*3/4 {
			return
		}
		delete(l.clients, k)
	}
}

package target

import (
	"context"
	"time"
)

// OpenWithStall is Open with another timeout for stalls, and almost no backoff.
func OpenWithStall(ctx context.Context, c Config, stall time.Duration) (*Target, error) {
	return open(ctx, c, stallDialer(stall), time.Millisecond)
}

package testbed

import (
	"context"
	_ "embed"
)

//go:embed rabbitmq.sh
var rabbitMQScript string

// RabbitMQ is a file system with RabbitMQ and command-line clients for it. Fetch leaves it out.
type RabbitMQ struct{ Debian }

// MakeRabbitMQ downloads and unpacks the packages of RabbitMQ. The result is cached for the next test.
func MakeRabbitMQ(ctx context.Context) (RabbitMQ, error) {
	debian, err := unpack(ctx, rabbitMQScript, []string{"rabbitmq-server", "amqp-tools", "dash", "busybox-static"})
	return RabbitMQ{debian}, err
}

// Import adds the image to a host's Docker engine. As in the public image, the server stores its data under its hostname.
func (r RabbitMQ) Import(ctx context.Context, h *Host) error {
	return r.importImages(ctx, h, "127.0.0.1:9/erlang", map[string][]string{
		"127.0.0.1:9/rabbitmq": {
			`CMD ["/usr/lib/rabbitmq/bin/rabbitmq-server"]`, "ENV HOME=/var/lib/rabbitmq RABBITMQ_LOGS=-", "VOLUME /var/lib/rabbitmq",
		},
	})
}

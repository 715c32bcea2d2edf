package fakerelay

import "context"

// receiveAsync reads a stream in a goroutine of its own, which ends with the stream or
// its context: what messages, and at the end why no more does.
func receiveAsync[T any](ctx context.Context, read func() (T, error)) (messages <-chan T, failed <-chan error) {
	all, end := make(chan T), make(chan error, 1)
	go func() {
		for {
			x, err := read()
			if err != nil {
				end <- err
				return
			}
			select {
			case all <- x:
			case <-ctx.Done():
				end <- ctx.Err() // who was busy with the one before waits for either
				return
			}
		}
	}()
	return all, end
}

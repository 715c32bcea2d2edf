package fakerelay

import "context"

// receiveAsync calls read in a new goroutine until read fails or ctx ends. It returns a channel of
// the messages and a channel for the final error.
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
				end <- ctx.Err() // the reader waits on the two channels, not on ctx
				return
			}
		}
	}()
	return all, end
}

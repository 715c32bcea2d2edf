// Package fifoqueue recognises the repositories of SQS's FIFO queues. Their names have the form
// sqs/QUEUE.fifo/INCARNATION/GROUP. From [Level] on, three rules apply only to them:
//
//   - The packets of a lease return one by one, each at its own time.
//   - For a packet with id_window, an earlier id without a window counts only for that long.
//   - If the incarnation begins with [Wide], the queue's repositories are in one partition, and share their packet ids.
//
// The name carries these facts because a packet is routed before any group's settings are known. All functions take plain
// names, without a namespace.
package fifoqueue

const (
	// Wide begins the incarnation of a queue whose deduplication ids count in the whole queue. Other incarnations are
	// shorter than this word.
	Wide = "queuewide"

	root, suffix = "sqs/", ".fifo/"
)

// Has reports whether a repository belongs to a FIFO queue.
func Has[T ~string | ~[]byte](repo T) bool { return incarnationAt(repo) != 0 }

// WidePrefix returns sqs/QUEUE.fifo/INCARNATION/ for a repository of a wide queue. For other names the result is empty.
func WidePrefix[T ~string | ~[]byte](repo T) T {
	at := incarnationAt(repo)
	if at == 0 || len(repo) < at+len(Wide) || string(repo[at:at+len(Wide)]) != Wide {
		return repo[:0]
	}
	return repo[:afterSlash(repo, at)]
}

// incarnationAt returns the offset of the incarnation, or 0 if the name has another form.
func incarnationAt[T ~string | ~[]byte](repo T) int {
	if len(repo) < len(root) || string(repo[:len(root)]) != root {
		return 0
	}
	at := afterSlash(repo, len(root))
	if at < len(root)+len(suffix) || string(repo[at-len(suffix):at]) != suffix {
		return 0
	}
	return at
}

// afterSlash returns the offset after the next slash, or 0 if there is none.
func afterSlash[T ~string | ~[]byte](name T, from int) int {
	for i := from; i < len(name); i++ {
		if name[i] == '/' {
			return i + 1
		}
	}
	return 0
}

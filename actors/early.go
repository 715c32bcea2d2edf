package actors

import "github.com/waystation/waystation/actors/repository"

// Arrival is a repository for which an entry has packets that is about to be proposed.
type Arrival struct {
	Repo    []byte
	Packets int
}

// GrantFunc takes a grant, as Partition.Grant does.
type GrantFunc func(*repository.Grant, func(*repository.GrantResult, error))

// maxEarlyGrantRepos is how many repositories an entry has at most whose packets are granted in it. Where there are more,
// workers hardly wait for packets.
const maxEarlyGrantRepos = 16

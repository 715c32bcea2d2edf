package client

import (
	"context"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// SharedLimitSettings are limits that apply to several consumer groups together. A group uses them if its
// [GroupSettings.Limit] names them. A nil field means no limit in [Client.CreateSharedLimit], and leaves the setting
// unchanged in [Client.UpdateSharedLimit].
type SharedLimitSettings struct {
	// RateLimit limits the packets, and Budget their total cost. Each has up to four windows, as in "50/m,1000/d".
	// An empty string means no limit.
	RateLimit, Budget *string
	// MaxInFlight limits the packets that all workers of these groups hold together; 0 means no limit.
	MaxInFlight *int
}

// SharedLimit describes a shared limit.
type SharedLimit struct {
	Name     string
	Settings SharedLimitSettings
	// Groups are the groups that use the limit, sorted by name.
	Groups []string
}

// CreateSharedLimit creates a limit that groups can share.
func (c *Client) CreateSharedLimit(ctx context.Context, name string, settings SharedLimitSettings) (*SharedLimit, error) {
	resp, err := unary(ctx, c, waystationv1.WaystationClient.CreateSharedLimit, &waystationv1.CreateSharedLimitRequest{Name: name, Settings: settings.proto()})
	if err != nil {
		return nil, err
	}
	return new(sharedLimitFrom(resp.GetLimit())), nil
}

// UpdateSharedLimit changes the settings that are not nil, and blocks until all groups of the limit use them.
// A budget below the cost of a waiting packet needs [AcceptLoss].
func (c *Client) UpdateSharedLimit(ctx context.Context, name string, settings SharedLimitSettings) (*SharedLimit, error) {
	req := &waystationv1.UpdateSharedLimitRequest{Name: name, Settings: settings.proto(), AcceptLoss: acceptsLoss(ctx)}
	resp, err := unary(ctx, c, waystationv1.WaystationClient.UpdateSharedLimit, req)
	if err != nil {
		return nil, err
	}
	return new(sharedLimitFrom(resp.GetLimit())), nil
}

// DeleteSharedLimit deletes a shared limit. It fails while a group uses the limit.
func (c *Client) DeleteSharedLimit(ctx context.Context, name string) error {
	_, err := unary(ctx, c, waystationv1.WaystationClient.DeleteSharedLimit, &waystationv1.DeleteSharedLimitRequest{Name: name})
	return err
}

// SharedLimits returns the shared limits, sorted by name.
func (c *Client) SharedLimits(ctx context.Context) (list []SharedLimit, err error) {
	resp, err := unary(ctx, c, waystationv1.WaystationClient.ListSharedLimits, &waystationv1.ListSharedLimitsRequest{})
	for _, x := range resp.GetLimits() {
		list = append(list, sharedLimitFrom(x))
	}
	return list, err
}

func (s *SharedLimitSettings) proto() *waystationv1.SharedLimitSettings {
	return &waystationv1.SharedLimitSettings{RateLimit: s.RateLimit, Budget: s.Budget, MaxInFlight: numberOf(s.MaxInFlight)}
}

func sharedLimitFrom(x *waystationv1.SharedLimit) SharedLimit {
	s := x.GetSettings()
	return SharedLimit{x.GetName(), SharedLimitSettings{new(s.GetRateLimit()), new(s.GetBudget()), new(int(s.GetMaxInFlight()))}, x.GetGroups()}
}

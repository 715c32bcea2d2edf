package httpapi

import (
	"context"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// deliveryCalls lists the API calls whose names collide with methods of api.Delivery. api.Calls serves these calls itself.
type deliveryCalls interface {
	Pull(context.Context, *waystationv1.PullRequest) (*waystationv1.PullResponse, error)
	Settle(context.Context, *waystationv1.SettleRequest) (*waystationv1.SettleResponse, error)
	Renew(context.Context, *waystationv1.RenewRequest) (*waystationv1.RenewResponse, error)
	ReadPackets(context.Context, *waystationv1.ReadPacketsRequest) (*waystationv1.ReadPacketsResponse, error)
	ReadOutput(context.Context, *waystationv1.ReadOutputRequest) (*waystationv1.ReadOutputResponse, error)
	WriteOutput(context.Context, *waystationv1.WriteOutputRequest) (*waystationv1.WriteOutputResponse, error)
	SaveCheckpoint(context.Context, *waystationv1.SaveCheckpointRequest) (*waystationv1.SaveCheckpointResponse, error)
}

// management returns b as an API server. b's methods Pull, Settle and so on have other signatures, so an embedded interface hides them.
func (b *scriptBackend) management() waystationv1.WaystationServer {
	type deeper struct{ *scriptBackend }
	return struct {
		deliveryCalls
		deeper
	}{deeper: deeper{b}}
}

func (b *scriptBackend) CreateNamespace(ctx context.Context, q *waystationv1.CreateNamespaceRequest) (*waystationv1.CreateNamespaceResponse, error) {
	return filled[*waystationv1.CreateNamespaceResponse](ctx, b, "CreateNamespace", q)
}

func (b *scriptBackend) UpdateNamespace(ctx context.Context, q *waystationv1.UpdateNamespaceRequest) (*waystationv1.UpdateNamespaceResponse, error) {
	return filled[*waystationv1.UpdateNamespaceResponse](ctx, b, "UpdateNamespace", q)
}

func (b *scriptBackend) DeleteNamespace(ctx context.Context, q *waystationv1.DeleteNamespaceRequest) (*waystationv1.DeleteNamespaceResponse, error) {
	return filled[*waystationv1.DeleteNamespaceResponse](ctx, b, "DeleteNamespace", q)
}

func (b *scriptBackend) GetNamespace(ctx context.Context, q *waystationv1.GetNamespaceRequest) (*waystationv1.GetNamespaceResponse, error) {
	return filled[*waystationv1.GetNamespaceResponse](ctx, b, "GetNamespace", q)
}

func (b *scriptBackend) ListNamespaces(ctx context.Context, q *waystationv1.ListNamespacesRequest) (*waystationv1.ListNamespacesResponse, error) {
	return filled[*waystationv1.ListNamespacesResponse](ctx, b, "ListNamespaces", q)
}

func (b *scriptBackend) PurgeGroup(ctx context.Context, q *waystationv1.PurgeGroupRequest) (*waystationv1.PurgeGroupResponse, error) {
	return filled[*waystationv1.PurgeGroupResponse](ctx, b, "PurgeGroup", q)
}

func (b *scriptBackend) SeekGroup(ctx context.Context, q *waystationv1.SeekGroupRequest) (*waystationv1.SeekGroupResponse, error) {
	return filled[*waystationv1.SeekGroupResponse](ctx, b, "SeekGroup", q)
}

func (b *scriptBackend) CountLoss(ctx context.Context, q *waystationv1.CountLossRequest) (*waystationv1.CountLossResponse, error) {
	return filled[*waystationv1.CountLossResponse](ctx, b, "CountLoss", q)
}

func (b *scriptBackend) ListGroups(ctx context.Context, q *waystationv1.ListGroupsRequest) (*waystationv1.ListGroupsResponse, error) {
	return filled[*waystationv1.ListGroupsResponse](ctx, b, "ListGroups", q)
}

func (b *scriptBackend) ListRepositories(ctx context.Context, q *waystationv1.ListRepositoriesRequest) (*waystationv1.ListRepositoriesResponse, error) {
	return filled[*waystationv1.ListRepositoriesResponse](ctx, b, "ListRepositories", q)
}

func (b *scriptBackend) CancelPacket(ctx context.Context, q *waystationv1.CancelPacketRequest) (*waystationv1.CancelPacketResponse, error) {
	return filled[*waystationv1.CancelPacketResponse](ctx, b, "CancelPacket", q)
}

func (b *scriptBackend) ErasePacket(ctx context.Context, q *waystationv1.ErasePacketRequest) (*waystationv1.ErasePacketResponse, error) {
	return filled[*waystationv1.ErasePacketResponse](ctx, b, "ErasePacket", q)
}

func (b *scriptBackend) GetState(ctx context.Context, q *waystationv1.GetStateRequest) (*waystationv1.GetStateResponse, error) {
	return filled[*waystationv1.GetStateResponse](ctx, b, "GetState", q)
}

func (b *scriptBackend) ListStates(ctx context.Context, q *waystationv1.ListStatesRequest) (*waystationv1.ListStatesResponse, error) {
	return filled[*waystationv1.ListStatesResponse](ctx, b, "ListStates", q)
}

func (b *scriptBackend) SetState(ctx context.Context, q *waystationv1.SetStateRequest) (*waystationv1.SetStateResponse, error) {
	return filled[*waystationv1.SetStateResponse](ctx, b, "SetState", q)
}

func (b *scriptBackend) DeleteState(ctx context.Context, q *waystationv1.DeleteStateRequest) (*waystationv1.DeleteStateResponse, error) {
	return filled[*waystationv1.DeleteStateResponse](ctx, b, "DeleteState", q)
}

func (b *scriptBackend) ListTimers(ctx context.Context, q *waystationv1.ListTimersRequest) (*waystationv1.ListTimersResponse, error) {
	return filled[*waystationv1.ListTimersResponse](ctx, b, "ListTimers", q)
}

func (b *scriptBackend) CancelTimer(ctx context.Context, q *waystationv1.CancelTimerRequest) (*waystationv1.CancelTimerResponse, error) {
	return filled[*waystationv1.CancelTimerResponse](ctx, b, "CancelTimer", q)
}

func (b *scriptBackend) CreateSchedule(ctx context.Context, q *waystationv1.CreateScheduleRequest) (*waystationv1.CreateScheduleResponse, error) {
	return filled[*waystationv1.CreateScheduleResponse](ctx, b, "CreateSchedule", q)
}

func (b *scriptBackend) UpdateSchedule(ctx context.Context, q *waystationv1.UpdateScheduleRequest) (*waystationv1.UpdateScheduleResponse, error) {
	return filled[*waystationv1.UpdateScheduleResponse](ctx, b, "UpdateSchedule", q)
}

func (b *scriptBackend) DeleteSchedule(ctx context.Context, q *waystationv1.DeleteScheduleRequest) (*waystationv1.DeleteScheduleResponse, error) {
	return filled[*waystationv1.DeleteScheduleResponse](ctx, b, "DeleteSchedule", q)
}

func (b *scriptBackend) ListSchedules(ctx context.Context, q *waystationv1.ListSchedulesRequest) (*waystationv1.ListSchedulesResponse, error) {
	return filled[*waystationv1.ListSchedulesResponse](ctx, b, "ListSchedules", q)
}

func (b *scriptBackend) CheckSettings(ctx context.Context, q *waystationv1.CheckSettingsRequest) (*waystationv1.CheckSettingsResponse, error) {
	return filled[*waystationv1.CheckSettingsResponse](ctx, b, "CheckSettings", q)
}

func (b *scriptBackend) RecordBackup(ctx context.Context, q *waystationv1.RecordBackupRequest) (*waystationv1.RecordBackupResponse, error) {
	return filled[*waystationv1.RecordBackupResponse](ctx, b, "RecordBackup", q)
}

func (b *scriptBackend) UpgradeCluster(ctx context.Context, q *waystationv1.UpgradeClusterRequest) (*waystationv1.UpgradeClusterResponse, error) {
	return filled[*waystationv1.UpgradeClusterResponse](ctx, b, "UpgradeCluster", q)
}

func (b *scriptBackend) CreateKey(ctx context.Context, q *waystationv1.CreateKeyRequest) (*waystationv1.CreateKeyResponse, error) {
	return filled[*waystationv1.CreateKeyResponse](ctx, b, "CreateKey", q)
}

func (b *scriptBackend) UpdateKey(ctx context.Context, q *waystationv1.UpdateKeyRequest) (*waystationv1.UpdateKeyResponse, error) {
	return filled[*waystationv1.UpdateKeyResponse](ctx, b, "UpdateKey", q)
}

func (b *scriptBackend) RotateKey(ctx context.Context, q *waystationv1.RotateKeyRequest) (*waystationv1.RotateKeyResponse, error) {
	return filled[*waystationv1.RotateKeyResponse](ctx, b, "RotateKey", q)
}

func (b *scriptBackend) RevokeKey(ctx context.Context, q *waystationv1.RevokeKeyRequest) (*waystationv1.RevokeKeyResponse, error) {
	return filled[*waystationv1.RevokeKeyResponse](ctx, b, "RevokeKey", q)
}

func (b *scriptBackend) ListKeys(ctx context.Context, q *waystationv1.ListKeysRequest) (*waystationv1.ListKeysResponse, error) {
	return filled[*waystationv1.ListKeysResponse](ctx, b, "ListKeys", q)
}

func (b *scriptBackend) RequireKeys(ctx context.Context, q *waystationv1.RequireKeysRequest) (*waystationv1.RequireKeysResponse, error) {
	return filled[*waystationv1.RequireKeysResponse](ctx, b, "RequireKeys", q)
}

func (b *scriptBackend) ListAudit(ctx context.Context, q *waystationv1.ListAuditRequest) (*waystationv1.ListAuditResponse, error) {
	return filled[*waystationv1.ListAuditResponse](ctx, b, "ListAudit", q)
}

func (b *scriptBackend) ResolveGroup(ctx context.Context, q *waystationv1.ResolveGroupRequest) (*waystationv1.ResolveGroupResponse, error) {
	return filled[*waystationv1.ResolveGroupResponse](ctx, b, "ResolveGroup", q)
}

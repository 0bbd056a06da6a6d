//! Describes the records on the disks of the built-in cluster for the trace.

use squall_cluster::message::Entry;
use squall_cluster::paxos::Record;
use squall_cluster::primary_backup::ViewRecord;
use squall_cluster::replica::ReplicaRecord;
use squall_cluster::single::SingleRecord;

use crate::facts::DiskRecord;

pub(super) fn of_single(record: &SingleRecord) -> DiskRecord {
    match record {
        SingleRecord::Identity { .. } => DiskRecord::Identity,
        SingleRecord::Executed(request) => DiskRecord::Request(request.id()),
    }
}

pub(super) fn of_replica(record: &ReplicaRecord) -> DiskRecord {
    match record {
        Record::Identity { .. } => DiskRecord::Identity,
        Record::Promise { ballot } => DiskRecord::Promise(*ballot),
        Record::Accept { slot, ballot, entry } => {
            let request = if let Entry::Command(request) = entry { Some(request.id()) } else { None };
            DiskRecord::Vote { slot: *slot, ballot: *ballot, request }
        }
        Record::Snapshot(snapshot) => DiskRecord::Snapshot(snapshot.last),
    }
}

pub(super) fn of_view_service(record: &ViewRecord) -> DiskRecord {
    match record {
        ViewRecord::Identity { .. } => DiskRecord::Identity,
        ViewRecord::View(view) => DiskRecord::View(view.num),
        ViewRecord::Acked { num } => DiskRecord::ViewAcknowledgement(*num),
    }
}

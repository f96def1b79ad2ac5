//! Services for standard tools: the list of services (reflection), and whether the node serves (`grpc.health.v1`).
//!
//! They need a certificate like all other services of this port, and every role may call them. While the state of a
//! node is unconfirmed, it does not answer on this port at all. So the health changes only when the node stops.

use crate::api::admission::caller::allowed;
use crate::common::stopping::stopped;
use interlock_proto::v1::fleet_server::FleetServer;
use interlock_proto::v1::guard_server::GuardServer;
use interlock_proto::v1::membership_server::MembershipServer;
use interlock_proto::v1::operator_server::OperatorServer;
use interlock_proto::{PUBLIC_DESCRIPTORS, Role};
use tokio::sync::watch;
use tonic::server::NamedService;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::server::Router;
use tonic::{Request, Status};
use tonic_health::server::{HealthReporter, health_reporter};
use tonic_health::{ServingStatus, pb::FILE_DESCRIPTOR_SET as HEALTH_DESCRIPTORS};

/// The name of the whole node in the health protocol.
const EVERYTHING: &str = "";
const SERVICES: [&str; 5] = [
    EVERYTHING,
    <GuardServer<super::GuardService> as NamedService>::NAME,
    <OperatorServer<super::OperatorService> as NamedService>::NAME,
    <FleetServer<super::fleet::FleetService> as NamedService>::NAME,
    <MembershipServer<super::MembershipService> as NamedService>::NAME,
];

/// Adds both services. Returns what [`report_health`] needs.
pub(crate) fn add_reflection<L>(
    router: Router<L>,
) -> Result<(Router<L>, HealthReporter), tonic_reflection::server::Error> {
    let reflection = tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(PUBLIC_DESCRIPTORS)
        .register_encoded_file_descriptor_set(HEALTH_DESCRIPTORS)
        .build_v1()?;
    let (reporter, health) = health_reporter();
    let router = router
        .add_service(InterceptedService::new(reflection, any_role))
        .add_service(InterceptedService::new(health, any_role));
    Ok((router, reporter))
}

fn any_role(request: Request<()>) -> Result<Request<()>, Status> {
    // Health and reflection say nothing about keys, so a limit does not matter.
    allowed(request.extensions().get(), &Role::ALL)?;
    Ok(request)
}

/// Reports that the node serves once its state is confirmed, and that it does not when it stops.
pub(crate) async fn report_health(
    reporter: HealthReporter,
    mut trusted: watch::Receiver<bool>,
    stopping: watch::Receiver<bool>,
) {
    set_all(&reporter, ServingStatus::NotServing).await;
    // The comparison may end without a confirmation. Then the node stops.
    if trusted.wait_for(|trusted| *trusted).await.is_ok() {
        set_all(&reporter, ServingStatus::Serving).await;
    }
    stopped(stopping).await;
    set_all(&reporter, ServingStatus::NotServing).await;
}

async fn set_all(reporter: &HealthReporter, status: ServingStatus) {
    for service in SERVICES {
        reporter.set_service_status(service, status).await;
    }
}

//! Requests about the cluster as a whole.

use api::v1::*;
use model::{DeployKey, NodeRole, NodeSpec};

use crate::operator::{Operator, WORKER, send};

pub(super) async fn keys(operator: &Operator<'_>) {
    let key = DeployKey {
        name: "ci".into(),
        stacks: vec!["blog".into()],
        ..DeployKey::default()
    };
    let request_pem = identity::NodeKey::generate().and_then(|key| key.request_pem());
    send!(operator.create_key(CreateKeyRequest {
        key: Some(key),
        life_s: 3600,
        request_pem: request_pem.expect("a certificate request")
    }));
    assert_eq!(send!(operator.list_keys(ListKeysRequest {})).keys.len(), 1);
    send!(operator.remove_key(RemoveKeyRequest { name: "ci".into() }));
}

pub(super) async fn settings(operator: &Operator<'_>) {
    let mut spec = send!(operator.get_cluster(GetClusterRequest {}))
        .spec
        .expect("settings");
    spec.task_history += 1;
    send!(operator.update_cluster(UpdateClusterRequest {
        spec: Some(spec),
        ..UpdateClusterRequest::default()
    }));

    let spec = NodeSpec {
        role: NodeRole::Manager.into(),
        labels: [("disk".into(), "ssd".into())].into(),
        ..NodeSpec::default()
    };
    let update = operator
        .cluster
        .update(operator.manager, operator.manager, spec);
    operator.expect("update_node", update).await;

    let alerting = send!(operator.get_alerting(GetAlertingRequest {}));
    send!(operator.update_alerting(alerting));
    let mut following = send!(operator.get_following(GetFollowingRequest {}));
    following
        .followers
        .entry("shop".to_owned())
        .or_default()
        .paused = true;
    send!(operator.update_following(following));
    send!(operator.operate_follower(OperateFollowerRequest {
        name: "shop".to_owned(),
        verb: operate_follower_request::Verb::Pause.into(),
        ..OperateFollowerRequest::default()
    }));
    send!(operator.record_build(model::Build {
        stack: "shop".to_owned(),
        ..model::Build::default()
    }));
    let stack = "shop".to_owned();
    let listed = send!(operator.list_deployments(ListDeploymentsRequest { stack }));
    let id = listed.deployments[0].build_id.clone();
    assert_eq!(
        send!(operator.get_build(GetBuildRequest { id })).stack,
        "shop"
    );

    send!(operator.set_variables(SetVariablesRequest {
        stack: "shop".to_owned(),
        set: [("A".to_owned(), "1".to_owned())].into(),
        ..SetVariablesRequest::default()
    }));
    let variables = send!(operator.get_variables(GetVariablesRequest {
        stack: "shop".to_owned()
    }));
    assert_eq!(variables.values["A"], "1");
    send!(operator.set_variables(SetVariablesRequest {
        stack: "shop".to_owned(),
        unset: vec!["A".to_owned()],
        ..SetVariablesRequest::default()
    }));
    send!(operator.certificates(CertificatesRequest::default()));

    // There is no repository, and so no schedule.
    send!(
        operator.schedule_cluster_backups(ScheduleClusterBackupsRequest::default()),
        FailedPrecondition
    );
    send!(
        operator.back_up_cluster(BackUpClusterRequest::default()),
        FailedPrecondition
    );
    send!(
        operator.list_cluster_backups(ListClusterBackupsRequest {}),
        FailedPrecondition
    );
}

pub(super) async fn credentials(operator: &Operator<'_>) {
    let _unused = operator.tokens.write().await;
    send!(operator.get_unlock_key(GetUnlockKeyRequest {}));
    send!(operator.rotate_join_token(RotateJoinTokenRequest::default()));

    send!(operator.rotate_root(RotateRootRequest {}));
    operator
        .cluster
        .until("the old root is gone", async |_| {
            !send!(operator.get_cluster(GetClusterRequest {})).rotating_root
        })
        .await;
}

pub(super) async fn reports(operator: &Operator<'_>) {
    let mut host = operator.cluster.host_client(operator.manager);
    operator
        .expect("get_host", host.get_host(GetHostRequest {}))
        .await;
    send!(operator.get_status(GetStatusRequest {}));
    send!(operator.list_nodes(ListNodesRequest {}));
    send!(operator.get_node(GetNodeRequest {
        node: WORKER.into()
    }));

    send!(operator.list_tasks(ListTasksRequest::default()));
    send!(operator.get_task(GetTaskRequest {
        task: operator.task.clone()
    }));
    let subject = Some(subject_ref::Subject::Task(operator.task.clone()));
    send!(operator.get_details(SubjectRef { subject }));

    send!(operator.list_events(ListEventsRequest::default()));
    send!(operator.list_problems(ListProblemsRequest::default()));
    send!(operator.list_periodic_jobs(ListPeriodicJobsRequest {}));
    let encoded = telemetry::encode(&telemetry::Query::default()).into();
    send!(operator.query_history(HistoryQuery { encoded }));
}

-- Listens on, or notifies, the channel with which a worker tests a proxy. It changes no setting, because the session may be shared.
{verb} {channel}

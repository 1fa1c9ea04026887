create table if not exists orders (
  id         bigint generated always as identity primary key,
  request    bigint not null unique,
  email      text not null,
  cents      bigint not null,
  is_charged boolean not null default false,
  placed_at  timestamptz not null default now()
);
create table if not exists exported (
  customer text not null,
  line     bigint not null,
  primary key (customer, line)
);
create table if not exists stock (
  item  text primary key,
  cents bigint not null,
  units bigint not null
);
create table if not exists views (
  job  bigint primary key,
  item text not null references stock
);
create table if not exists purchases (
  id      bigint generated always as identity primary key,
  item    text not null references stock,
  address text not null,
  cents   bigint not null,
  state   text not null default 'new',
  parcel  bigint
);
create table if not exists payments (
  purchase bigint not null references purchases,
  cents    bigint not null
);
create sequence if not exists parcels;
create table if not exists refund_votes (order_id bigint not null, reviewer text not null, approves boolean not null);

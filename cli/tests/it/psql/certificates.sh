#!/bin/bash
# Writes the certificates, keys and revocation lists of certificates.rs to the current directory.
# It uses OpenSSL 3, as an administrator would. Servers and clients share one key unless they have their own.
set -eu
umask 077
printf '%s\n' '[ca]' default_ca=c '[c]' database=index new_certs_dir=. rand_serial=yes policy=p default_md=sha256 \
  default_days=2 default_crl_days=2 '[p]' commonName=supplied '[req]' distinguished_name=p \
  '[v2]' authorityKeyIdentifier=keyid '[odd]' 1.2.3.4=critical,ASN1:NULL \
  '[users]' issuingDistributionPoint=critical,onlyuser:TRUE '[authorities]' issuingDistributionPoint=critical,onlyCA:TRUE \
  '[part]' issuingDistributionPoint=critical,fullname:URI:urn:part > config
ca() { openssl ca -batch -config config -keyfile "$1.key" -cert "$1.crt" "${@:2}"; }
key() { openssl ecparam -genkey -name "${2:-prime256v1}" -out "$1.key"; }
# Arguments: name, issuer, extensions, options. The file also gets the intermediates.
issue() {
  [ -e "$1.key" ] || cp shared.key "$1.key"
  : > index
  tr ' ' '\n' <<< "$3" > extensions
  openssl req -config config -new -key "$1.key" -subj "/CN=${CN:-localhost}" -out request
  ca "$2" -notext -in request -out "$1.crt" ${3:+-extfile extensions} "${@:4}"
  cp "$1.crt" "$1.alone"
  [ -e "$2.is-root" ] || cat "$2.crt" >> "$1.crt"
}
authority() { [ -e "$1.key" ] || key "$1"; CN=${CN:-$1} issue "$@"; }
root() { touch "$1.is-root"; authority "$1" "$1" "$2" -selfsign "${@:3}"; }
# Arguments: name, issuer, revoked certificate, options.
list() {
  : > index
  [ -z "$3" ] || ca "$2" -revoke "$3.crt"
  ca "$2" -gencrl -out "$1.crl" "${@:4}"
}
CA=basicConstraints=critical,CA:TRUE SAN=subjectAltName=DNS:localhost
PAST=(-startdate 20200101000000Z -enddate 20210101000000Z)
key shared

root root $CA
authority mid root $CA
issue good root $SAN
issue chained mid "$SAN crlDistributionPoints=URI:urn:part"
issue bare mid ''
issue bare-expired root '' "${PAST[@]}"
issue by-leaf bare ''
issue for-clients root "$CA extendedKeyUsage=clientAuth"
issue for-lists root "$SAN keyUsage=cRLSign"
issue odd root "$CA 1.2.3.4=critical,ASN1:NULL"
issue address root subjectAltName=IP:127.0.0.1
CN=127.0.0.1 issue named root $SAN
issue misnamed root subjectAltName=DNS:elsewhere,IP:127.0.0.2
issue sha512 root $SAN -md sha512
key p521 secp521r1
issue p521 root $SAN
CN=localhost root own "$SAN basicConstraints=CA:FALSE"
CN=db issue by-own own $SAN
root expired $CA "${PAST[@]}"
issue by-expired expired $SAN
cp expired.key renewed.key
CN=expired root renewed $CA
cat expired.crt renewed.crt > both.crt
CN=root root namesake $CA
root short $CA,pathlen:0
authority deep short $CA
issue too-deep deep $SAN
authority unfit root "$CA keyUsage=cRLSign"
issue by-unfit unfit $SAN
authority narrow root "$CA nameConstraints=permitted;DNS:in.test,permitted;IP:127.0.0.0/255.0.0.0"
CN=db.in.test issue inside narrow subjectAltName=IP:127.0.0.1
CN=main.test:orders issue labelled narrow subjectAltName=IP:127.0.0.1
CN=db.main.test issue outside narrow keyUsage=digitalSignature
authority stray narrow "$CA subjectAltName=DNS:main.test"
CN=db.in.test issue by-stray stray ''
root netscape nsCertType=sslCA
issue by-netscape netscape "$SAN nsCertType=server"
issue netscape-client root "$SAN nsCertType=client"
openssl x509 -in root.crt -trustout -out trusted.crt
root tall $CA,pathlen:2147483647
issue by-tall tall $SAN
authority long expired $CA
openssl x509 -req -in request -CA expired.crt -CAkey expired.key -set_serial "0x1$(printf '%045d' 0)" -extfile extensions -out long.crt
issue by-long long $SAN
cat mid.crt root.crt > bundle.crt
{ printf '\357\273\277'; awk '{ print $0 "\r" }' root.crt; } > windows.crt

list none root ''
list earlier root '' -crl_lastupdate 20200101000000Z
list stale root '' -crl_lastupdate 20200101000000Z -crl_nextupdate 20210101000000Z
list namesake namesake ''
list odd root '' -crlexts odd
list v2 root good -crlexts v2
for name in good mid root; do list $name root $name; done
list complete mid ''
list bare mid bare
for scope in users authorities part; do list $scope mid '' -crlexts $scope; done
cat complete.crl >> mid.crl
cat root.crt complete.crl > with-list.crt
for name in complete bare users authorities part; do cat none.crl >> $name.crl; done
cat earlier.crl good.crl > updated.crl
: > empty.crl
for name in none good empty; do
  mkdir -p $name/.postgresql
  cp $name.crl $name/.postgresql/root.crl
  cp $name.crl $name/
  openssl rehash $name
done
mkdir -p unreadable/.postgresql/root.crt

export CN=certified
openssl genrsa -traditional -out rsa.key 2048
openssl genpkey -algorithm ed25519 -out ed25519.key
for name in client rsa ed25519; do issue $name root ''; done
issue chained-client mid ''
openssl pkcs8 -topk8 -in shared.key -nocrypt -outform DER -out der.key
openssl pkcs8 -topk8 -in shared.key -passout pass:sesame -out encrypted.key
cat shared.key client.crt > combined.pem

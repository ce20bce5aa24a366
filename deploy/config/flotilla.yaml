# /etc/flotilla/flotilla.yaml, for flotilla.service. The keys are the flags of `flotilla start`.
advertise: db1:5000  # this host
join: db1:5000,db2:5000,db3:5000
listen: 0.0.0.0:5000
resp-port: 6379
http-port: 8080
data-dir: /var/lib/flotilla/data
certs-dir: /etc/flotilla/certs

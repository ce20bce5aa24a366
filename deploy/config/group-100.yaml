# For flotilla-group@100. The keys are the flags of `flotilla group serve`.
gid: 100
id: 0  # this host's position in `cluster`
cluster: db1:6100,db2:6100,db3:6100
controllers: db1:5000,db2:5000,db3:5000
listen: 0.0.0.0:6100
resp-port: 7100
http-port: 9001
db: /var/lib/flotilla/group-100
certs-dir: /etc/flotilla/certs

# For flotilla-controller@main. The keys are the flags of `flotilla controller serve`.
id: 0  # this host's position in `cluster`
cluster: db1:5000,db2:5000,db3:5000
listen: 0.0.0.0:5000
http-port: 9000
db: /var/lib/flotilla/controller
certs-dir: /etc/flotilla/certs

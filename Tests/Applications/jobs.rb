# The Sidekiq counterpart of jobs.py. As a program, it enqueues the numbers of the standard input.
require "sidekiq"

class RecordJob
  include Sidekiq::Worker

  def perform(number, _padding)
    File.write(ENV.fetch("DONE_FILE"), "#{number}\n", mode: "a")
  end
end

if $PROGRAM_NAME == __FILE__
  $stdout.sync = true
  failures = 0
  $stdin.each_line do |line|
    # Scheduled jobs pass through a sorted set and a script.
    RecordJob.perform_in((line.to_i % 10).zero? ? 1 : 0, line.to_i, "x" * 2000)
    puts line
  rescue StandardError => e
    warn e
    sleep 0.1
    retry if (failures += 1) < 1000
  end
end

# Sidekiq jobs that move between servers. With SIDE=source, a worker enqueues 20 jobs, fails them and never retries.
# As a program, this file adds 20 queued and 20 scheduled jobs.
require_relative "jobs"

AT_SOURCE = ENV.fetch("SIDE") == "source"

class MovedJob < RecordJob
  sidekiq_retry_in { 1 }

  def perform(number)
    raise "this job succeeds only after the move" if AT_SOURCE

    super(number, "")
  end
end

class IdleScheduler
  def enqueue_jobs; end
  def terminate; end
end

Sidekiq.configure_server do |config|
  config.options[:poll_interval_average] = 0.2
  if AT_SOURCE
    config.options[:scheduled_enq] = IdleScheduler
    config.on(:startup) { 20.times { |number| MovedJob.perform_async(number) } }
  end
end

(20...60).each { |number| MovedJob.perform_in(number < 40 ? 0 : 5, number) } if $PROGRAM_NAME == __FILE__

# A Sidekiq application for workload.py, which describes its roles, its environment and its journal.
# sidekiq_app.rb TIMEOUT ROLE, where TIMEOUT is the client's, in seconds, or `default`.
TIMEOUT, ROLE = ARGV
require "sidekiq/cli" if ROLE == "work"
require "sidekiq"

HOST = "127.0.0.1"
PADDING = ENV.fetch("QUEUE_PADDING", "x" * 200)
QUEUE = "timeout-#{TIMEOUT}"
DEFERS = ENV.key?("QUEUE_DEFERS")
BATCH = ENV.fetch("QUEUE_BATCH", 0).to_i

def record(event, detail = "")
  File.write(ENV["QUEUE_JOURNAL"], "#{event} #{detail.to_s.tr("\n", " ")}\n", mode: "a")
end

class Job
  include Sidekiq::Worker
  sidekiq_options queue: QUEUE
  sidekiq_retry_in { 1 }

  def perform(number, padding)
    raise "job #{number} has another payload" unless padding == PADDING
    record("done", number)
  end
end

# Every tenth job fails at its first attempt.
class FailOnce
  def call(_worker, job, _queue)
    raise "the first attempt fails" if job["args"].first % 10 == 0 && !job.key?("retry_count")
    yield
  end
end

def redis_options
  sentinels = ENV["QUEUE_SENTINELS"].split(",").map { |port| { host: HOST, port: port.to_i } }
  options = { url: ENV["QUEUE_URL"] }
  options = { url: "redis://apexkv", role: :master, sentinels: sentinels } unless sentinels.empty?
  options[:network_timeout] = TIMEOUT.to_f unless TIMEOUT == "default"
  options
end

def produce_batch(numbers)
  Sidekiq::Client.push_bulk("class" => Job, "args" => numbers.map { |number| [number, PADDING] })
  numbers.each { |number| record("sent", number) }
end

def produce
  Sidekiq.configure_client { |config| config.redis = redis_options }
  (0..).each do |number|
    break if IO.select([$stdin], [], [], 1 / ENV["QUEUE_RATE"].to_f)
    next produce_batch(number * BATCH...(number + 1) * BATCH) if BATCH > 0
    DEFERS ? Job.perform_in(0.1, number, PADDING) : Job.perform_async(number, PADDING)
    record("sent", number)
  rescue StandardError => error
    record("unconfirmed", error.inspect)
  end
end

def work
  Sidekiq.configure_server do |config|
    config.redis = redis_options
    if DEFERS
      config.options[:poll_interval_average] = 0.2
      config.server_middleware { |chain| chain.add FailOnce }
    end
    config.on(:startup) { record("ready") }
    # A failed fetch, heartbeat or poll is logged as an error, followed by warnings with its details.
    config.logger.level = Logger::WARN
    config.logger.formatter = proc do |severity, _time, _program, message|
      record("error", message) if severity == "ERROR"
      "#{severity} #{message}\n"
    end
  end
  # Sidekiq insists on a file to load, and this one is loaded already.
  application = File.expand_path(__FILE__)
  $LOADED_FEATURES << application
  Sidekiq::CLI.instance.parse(["--require", application, "--queue", QUEUE])
  Sidekiq::CLI.instance.run
end

ROLE == "work" ? work : produce
